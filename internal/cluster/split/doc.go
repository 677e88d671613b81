// Package split handles a cluster that has parted: by a removal, a recovery or a restore. Only a command of the owner
// stops a node.
//
// A node that was removed may return without knowing it, and take records. The cluster keeps a [History]: where each
// log ended when it went on without that node. Two nodes that may be of different sides exchange a [Message] in each
// direction, twice. So it does not matter which of them calls:
//
//  1. Each says who it is.
//  2. The node of the cluster sends a [Verdict] and its history.
//  3. The other node stores the verdict and stops. It counts its records beyond the history, which are stranded.
//  4. The node of the cluster stores that count, and shows it as a problem until the owner dismisses it.
//
// The stopped node passes the verdict on to the nodes that it names.
//
// Two sides are rivals if no command has decided between them: a restored copy and its original, two copies, or halves
// that have removed each other. Both go on, and show the same problem (rival.go). The owner may tell one side to give
// up. That side then passes the verdict on itself, and the other side keeps the verdict for the nodes that are away
// (giveup.go).
//
// Nodes that do not accept each other's credentials cannot exchange messages. They knock instead (knock.go).
//
// The state is in two files of the data directory, which older releases ignore.
package split
