package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"edged/metadata"
	"edged/record"
)

// recoveryFile holds the confirmed recovery, so that a restart resumes it. It stays afterwards: a node that starts must
// keep the lost nodes out before it has applied their ban.
const (
	recoveryFile    = "recovery.json"
	maxRecoveryFile = 4 << 20
)

// recoveryNote is the content of recoveryFile.
type recoveryNote struct {
	Node    record.NodeID   `json:"node"` // that wrote it; a directory with a new identity ignores the file
	Number  int32           `json:"number"`
	Lost    []record.NodeID `json:"lost"`
	Term    record.Epoch    `json:"term"`    // of the recovered metadata; 0 if that has its majority
	Current bool            `json:"current"` // see recoverySurvey
	Done    bool            `json:"done"`
	// Resync means that only old disks have asked for it, for the partitions in Orders; see package resync.
	Resync bool                        `json:"resync,omitempty"`
	Orders []metadata.RecoverPartition `json:"orders,omitempty"`
}

func (n *Node) loadRecovery() error {
	path := n.fs().PathJoin(n.cfg.DataDir, recoveryFile)
	f, err := n.fs().Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var note recoveryNote
	b, err := io.ReadAll(io.LimitReader(f, maxRecoveryFile))
	if err = errors.Join(err, f.Close()); err == nil {
		err = json.Unmarshal(b, &note)
	}
	if err != nil {
		n.warnEvent(recoveryEvent, fmt.Sprintf("%s cannot be read (%s); if partitions have no leader, run `edgectl node recover` again",
			path, inLine(err)))
	} else if note.Node == n.ident.Get().Node {
		n.recovery.note.Store(&note)
	}
	return nil
}

// saveRecovery makes a note durable, and then the current one. The caller holds recovery.mu.
func (n *Node) saveRecovery(note recoveryNote) error {
	b, err := json.Marshal(note)
	if err == nil {
		err = n.saveFeatures(record.Recoveries) // older software would not resume it
	}
	if err == nil {
		err = n.replaceDurably(recoveryFile, append(b, '\n'))
	}
	if err != nil {
		return fmt.Errorf("the recovery cannot be saved in %s: %w", n.cfg.DataDir, err)
	}
	n.recovery.note.Store(&note)
	return nil
}

// recovering reports whether a confirmed recovery is not finished.
func (n *Node) recovering() bool {
	note := n.recovery.note.Load()
	return note != nil && !note.Done
}

// keepsOut reports whether a node was removed, or is being removed by a recovery.
func (n *Node) keepsOut(id record.NodeID) bool {
	note := n.recovery.note.Load()
	return n.view.Picture().Banned(id) || note != nil && slices.Contains(note.Lost, id)
}
