package backup

import (
	"context"
	"sync"
	"time"

	"edged/internal/admin"
	"edged/node/metadata"
)

// A busy log may be compacted more often than it can be copied, and then every round fails checkCompaction. So after the
// first such round the nodes pause compaction. The pause only makes success likely: the check remains the proof.

// PauseCompaction asks one node to begin no compaction for a time, or with 0 to resume it.
var PauseCompaction = admin.Define[time.Duration, struct{}]("pause-compaction", admin.Alter)

// A pause lasts for twice the time of the run so far, plus pauseMargin.
const pauseMargin = 10 * time.Second

// pauseCompaction asks all nodes. One that is away goes on compacting.
func (r *run) pauseCompaction(ctx context.Context, p *metadata.Picture, d time.Duration) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	var all sync.WaitGroup
	for _, node := range p.NodesSorted() {
		if p.Retired(node) {
			continue
		}
		all.Go(func() { _, _ = PauseCompaction.CallAt(ctx, r.Admin, node.NativeAddr, d) })
	}
	all.Wait()
}
