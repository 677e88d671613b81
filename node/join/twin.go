package join

import (
	"context"
	"errors"
	"fmt"
	"time"

	"edged/metadata"
	"edged/node/config"
	"edged/record"
	"edged/transport/peer"
)

// TwinError adds to an error what to do. A card that lost confirmed writes looks like a copy of itself, and nobody can
// tell the two apart for sure. The same holds for both: this disk may have forgotten votes.
func TwinError(err error, self record.NodeID, dir string) error {
	switch {
	case IsTwin(err):
		return config.BeyondRestart(fmt.Errorf("%w. If this card was copied, or a backup was put back, while the true node %d lives elsewhere: move %s away and start edged again; this one then gets an identity of its own. "+
			"If there is no other node %d, its card lost what it had confirmed, as some do when the power is cut; it may have forgotten votes and records, so it must not go on as itself: "+
			"`edgectl node remove %d` on another node, move %s away, start with join and without bootstrap-expect, and replace the card: the others hold the data", err, self, dir, self, self, dir))
	case errors.Is(err, metadata.ErrNodeIDTaken):
		return config.BeyondRestart(fmt.Errorf("%w; move %s away, the next start draws a new id", err, dir))
	}
	return err // the other node may accept the next try
}

// IsTwin reports whether other nodes know a later run under this identity.
func IsTwin(err error) bool {
	return errors.Is(err, peer.ErrClone) || errors.Is(err, peer.ErrOldLife) || errors.Is(err, metadata.ErrNodeStale)
}

// RemovedError returns the error of a node that was removed from its cluster.
func RemovedError(self record.NodeID, dir string) error {
	return &config.Error{Faults: []string{fmt.Sprintf("node %d was removed from its cluster for good; move %s away to join as a new node", self, dir)}, Cause: metadata.ErrNodeBanned}
}

// How long a node looks for another one with its identity before it takes part, and how long it waits for an answer.
const (
	lookForTwin = 500 * time.Millisecond
	askTwin     = 500 * time.Millisecond
)

// findTwin looks for another process with this identity. Nodes that know both refuse the later one, but a node that has
// just started knows neither: with its vote a copied card could lead with an old log. So a node asks around before it
// votes. It does not wait longer than lookForTwin for gossip: a copy that is cut off from the true node cannot be told
// from a restart.
func (j *Joiner) findTwin(ctx context.Context) error {
	looking, cancel := context.WithTimeout(ctx, lookForTwin)
	defer cancel()
	select {
	case <-j.gossip.Looked():
	case <-looking.Done():
	}
	for _, m := range j.gossip.Twins() {
		ctx, cancel := context.WithTimeout(ctx, askTwin)
		_, _, err := j.Node.AskInfo(ctx, m)
		cancel()
		if errors.Is(err, peer.ErrClone) {
			return err
		}
	}
	return nil
}
