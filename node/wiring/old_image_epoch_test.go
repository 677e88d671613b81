package wiring

import (
	"slices"
	"testing"

	"edged/internal/finding"
)

func hasOldImageFinding(n *testNode) bool {
	return slices.ContainsFunc(n.findings(), func(f finding.Finding) bool { return f.Code == finding.OldImage })
}

// A start that has lost its later history cannot be told from a restart, so the consumer brings that history along.
func TestOldImage_aConsumerOfAHigherEpochGoesBackToTheEndOfTheImage(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		dir := t.TempDir()
		n := startNodeIn(t, dir, 0)
		awaitReady(t, n)
		createOrders(t, n, 1)
		_, image := fillOrders(t, []*testNode{n}, 2)
		n.stop()
		n = startNodeIn(t, dir, 0)
		awaitReady(t, n)
		_, now := fillOrders(t, []*testNode{n}, 5)

		wantRewind(t, n, image, image.offset)
		if hasOldImageFinding(n) {
			t.Error("a consumer of the node's own history has caused the finding")
		}
		for _, lost := range []consumerPosition{{now.epoch + 30, 4}, {now.epoch + 60, 6}, {now.epoch + 10, 3}} {
			wantRewind(t, n, lost, image.offset)
		}
		if !hasOldImageFinding(n) {
			t.Errorf("the findings are %v", n.findings())
		}
		if _, err := n.losses.AllLosses(true)(t.Context(), struct{}{}); err != nil || hasOldImageFinding(n) {
			t.Errorf("the finding outlasts the clearing of the losses: %v", err)
		}
	})
}

// The lost history may have created the same topic, in epoch 2.
func TestOldImage_aNewTopicSkipsEpochsAfterARestart(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		dir := t.TempDir()
		n := startNodeIn(t, dir, 0)
		awaitReady(t, n)
		n.stop()
		n = startNodeIn(t, dir, 0)
		awaitReady(t, n)
		var last consumerPosition
		const topics = 5 // Each skips nothing once in 128 times.
		for range topics {
			createOrders(t, n, 1)
			_, last = fillOrders(t, []*testNode{n}, 1)
			deleteOrders(t, n)
		}
		if last.epoch <= 1+topics {
			t.Errorf("%d topics have reached only epoch %d", topics, last.epoch)
		}
	})
}
