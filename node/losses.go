package node

import (
	"io"

	"edged/internal/loss"
)

const (
	lossesFile = "losses.json"
	eventLoss  = "loss" // the kind of event
)

// openLosses opens the ledger of what readers have lost.
func (n *Node) openLosses() {
	var saved []byte
	if f, err := n.fs().Open(n.fs().PathJoin(n.cfg.DataDir, lossesFile)); err == nil {
		saved, _ = io.ReadAll(io.LimitReader(f, loss.MaxFileBytes)) // without it the ledger begins empty
		_ = f.Close()                                               // it was only read
	}
	n.progress.SetLosses(loss.Open(loss.Config{
		Saved: saved, Clock: n.board.Clock.Time,
		Write: func(content []byte) error { return n.replaceDurably(lossesFile, content) },
		Event: func(text string) {
			n.warnEvent(eventLoss, text)
			n.janitor.wake() // which saves the ledger
		},
	}))
}
