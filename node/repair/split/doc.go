// Package split handles a cluster that has parted: by a removal, a recovery or a restore. Only a command of the owner
// stops a node.
//
// A node that was removed may return without knowing it, and take records. So the cluster keeps a [History], which says
// where each log ended when the cluster went on without that node. The node's records beyond those ends are stranded.
//
// # An example
//
// The nodes pi1, pi2 and pi3 share a partition. pi1 is switched off when the log ends at offset 100, and the other two
// go on to offset 120. When pi1 returns, pi2 and pi3 are gone. The owner runs `edgectl node recover` on pi1, which
// removes both and stores a [Split] with the end 100 (history.go). A week later somebody plugs pi2 in again.
//
// Two nodes that may be of different sides exchange a [Message] in each direction, twice (contact.go, receive.go). So
// it does not matter which of the two calls.
//
//  1. Each node says who it is ([Party]).
//  2. pi1 finds that pi2 was removed, and sends a [Verdict] with the history (verdict.go).
//  3. pi2 stores the verdict and stops permanently (stop.go). It compares its log with the history, and counts the 20
//     stranded records at the offsets 100 to 119 (count.go).
//  4. pi1 stores that count (ledger.go). Its status names the `edgectl put-back` command for those records until the
//     owner dismisses the problem (problems.go).
//
// The stopped node passes the verdict on to the other nodes that the verdict names (settle.go).
//
// # Rivals
//
// Two sides are rivals if no command has decided between them: a restored copy and its original, two copies, or halves
// that have removed each other. Both go on, and show the same problem (rival.go). The owner may tell one side to give
// up. That side then passes the verdict on itself, and the other side keeps the verdict for the nodes that are away
// (giveup.go).
//
// Nodes that do not accept each other's credentials cannot exchange messages. They inquire instead (inquiry.go,
// halves.go).
//
// The state is in two files of the data directory (files.go).
package split
