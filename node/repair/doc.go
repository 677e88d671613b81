// Package repair makes a new store from what is whole in the damaged store of a stopped single node.
//
// Each whole record keeps its offset. Offsets that cannot be read get a record.LostBatch. Where the newest records of a
// partition may be lost, such a batch of tailSkip offsets follows, so that no offset is given twice.
//
// The new logs have forgotten entries and votes, which Raft allows only to a group of one. So a member of a larger
// cluster is refused.
package repair
