package resync

import (
	"context"
	"crypto/sha256"
	"fmt"

	"edged/internal/cluster/split"
	"edged/internal/rpc"
	"edged/record"
)

// If two images of different age run together, the older one copies the difference. Those records are the cluster's, not
// its own. Terms cannot show that, because images reuse them. But two logs that have parted never get the same batch at
// the same offset in the same term, so the last batch decides.

const callBatchSum = rpc.Call[batchEnd, batchSum](rpc.BatchSum)

// batchEnd names the batch that ends before an offset.
type batchEnd struct {
	Group record.GroupID
	Next  record.Offset
}

// batchSum is the SHA-256 of a stored batch, with its offset and term. It is zero if there is none with records.
type batchSum = [sha256.Size]byte

func (t *Tracker) sumOf(at batchEnd) batchSum {
	b, next, err := t.store.ReadFrom(at.Group, at.Next-1, at.Next, 1, nil)
	if err != nil || next != at.Next || len(b) == 0 || record.Batch(b).IsControl() || record.Batch(b).IsLost() {
		return batchSum{}
	}
	return sha256.Sum256(b)
}

// dropCopied removes from s.taken the ranges that another node holds as part of the cluster's history.
func (t *Tracker) dropCopied(ctx context.Context, s *survey, addrs map[record.NodeID]string) error {
	for r := range s.taken {
		at := batchEnd{r.Group, r.Next}
		own := t.sumOf(at)
		for _, id := range s.reaching(r) {
			_, sum, err := callBatchSum.SendAddr(ctx, t.Node, addrs[id], at)
			if err != nil {
				return fmt.Errorf("it compares its records with those of %s: %w", s.name(id), err)
			}
			if sum == own && own != (batchSum{}) {
				delete(s.taken, r)
			}
		}
	}
	return nil
}

// reaching returns the other nodes whose logs had reached the end of a range in the cluster's history.
func (s *survey) reaching(r split.Range) (ids []record.NodeID) {
	if s.misled() { // a healthy node may have the range from this disk
		return nil
	}
	for id, other := range s.reports {
		if id != s.self && other.Replicas[r.Group].Next >= r.Next {
			ids = append(ids, id)
		}
	}
	return ids
}
