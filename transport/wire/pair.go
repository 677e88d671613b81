package wire

import "edged/record"

// Pair is the state of a cluster in which two nodes hold the records. Text is empty in any other cluster.
type Pair struct {
	// First has the only vote on the metadata, if one node has. Second is the other node with records.
	First  record.NodeID `json:"first"`
	Second record.NodeID `json:"second"`
	// FirstMayFail and SecondMayFail are true if the other node would go on without a command.
	FirstMayFail  bool   `json:"first_may_fail"`
	SecondMayFail bool   `json:"second_may_fail"`
	OneDisk       int32  `json:"one_disk"` // partitions of two replicas whose newest records are on one disk; internal ones too
	Well          bool   `json:"well"`     // all voters are connected, and both nodes are in sync
	Text          string `json:"text"`     // the same in sentences, with what to do
	// ToCheck and AlsoToCheck are the nodes that Text tells the owner to check. 0 is no node.
	ToCheck     record.NodeID `json:"-"`
	AlsoToCheck record.NodeID `json:"-"`
}

func (m *Pair) walk(w *walker) {
	num(w, &m.First)
	num(w, &m.Second)
	w.boolean(&m.FirstMayFail)
	w.boolean(&m.SecondMayFail)
	num(w, &m.OneDisk)
	w.boolean(&m.Well)
	w.str(&m.Text)
	num(w, &m.ToCheck)
	num(w, &m.AlsoToCheck)
}
