package wiring

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"edged/test/kit/testrun"
)

func TestLose_endsInACompactedTopicWhenItsKeysAreWrittenAgain(t *testing.T) {
	t.Parallel()
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "waits for turns of the janitor")
	c := startNoisy(t, 1)
	s := c.writeKeyed()
	c.compactAll(s, c.nodes)
	c.flipKept(0, 20)
	n := c.nodes[0]
	n.heal.OnlyPlaceholders(c.group, 20, 21) // a read finds the damage
	await(t, "the loss", func() bool { return hasProblem(n, "has lost") })
	if n.heal.OnlyPlaceholders(c.group, 0, 60) {
		t.Fatal("records that are whole count as superseded")
	}
	await(t, "the end of the loss", func() bool {
		s.rewrite(c.nodes)
		n.retention.Compact()
		n.janitor.wake()
		return !hasProblem(n, "has lost")
	})
	keys := map[string]bool{}
	for _, r := range consume(t, c.nodes, "states", len(s.newest)) {
		keys[string(r.Key)] = true
	}
	if base, _, _, _ := n.store.Bounds(c.group); base.LogStart >= 60 || len(keys) == 0 {
		t.Errorf("the log starts at %d, behind the loss, and has %d keys", base.LogStart, len(keys))
	}
}

// rewrite writes the newest value of each key again.
func (s *states) rewrite(nodes []*testNode) {
	client := kafkaClient(s.t, nodes, kgo.ProducerBatchMaxBytes(64<<10))
	defer client.Close()
	var records []*kgo.Record
	for key, value := range s.newest {
		records = append(records, &kgo.Record{Topic: "states", Key: []byte(key), Value: []byte(value)})
		s.count++
	}
	noErrors(s.t, client.ProduceSync(within(s.t), records...).FirstErr())
}
