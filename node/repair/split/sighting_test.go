package split

import (
	"testing"
	"testing/synctest"
	"time"

	"edged/node/metadata"
	"edged/record"
)

func TestSawRemoved_isAProblemOnlyIfTheNodeDoesNotStop(t *testing.T) {
	f := open(t, 1, 1)
	synctest.Test(t, func(t *testing.T) {
		for _, step := range []struct {
			after    time.Duration
			problems int
		}{{0, 0}, {stoppingTime / 2, 0}, {stoppingTime / 2, 1}, {2 * sightingLasts, 0}} {
			time.Sleep(step.after)
			f.SawRemoved("pi3", "10.0.0.3")
			if got := f.Findings(); len(got) != step.problems {
				t.Errorf("after a further %v: %v", step.after, got)
			}
		}
	})
}

func TestInquiry_aDrainedNodeLeavesNoProblem(t *testing.T) {
	for isDrained, problems := range map[bool]int{true: 0, false: 1} {
		cluster, removed := open(t, 1, 1), open(t, 1, 2, 1)
		cluster.bans = map[record.NodeID]bool{2: true}
		secret := metadata.SecretSum{1}
		q := removed.newInquiry(removed.party)
		q.Proof = q.proof(secret)
		q.Drained = isDrained
		a := cluster.answerInquiry(q, Door{Paired: true, Secrets: []metadata.SecretSum{secret}})
		if got := cluster.Findings(); a.Notice == nil || len(got) != problems {
			t.Errorf("drained: %v; the answer is %+v, and the problems are %v", isDrained, a, got)
		}
	}
}
