// Package resync brings a node whose disk has gone back in time into its cluster again. The cause is an old image of the
// card, or a card that loses synced writes. Such a disk has forgotten votes and acknowledgements, which Raft does not allow.
//
//  1. Nodes compare their histories (package lineage) in each handshake, and before a starting node opens its Raft
//     groups. Nodes whose histories differ exchange no Raft message.
//  2. The node that lacks writes stores that verdict. From then on it opens no Raft group, also after a restart.
//  3. It surveys the logs of the other nodes, and plans (plan.go). If it has taken records meanwhile, it stops permanently.
//  4. Each of its replicas moves to a new term and gets a floor: the newest log of a healthy replica. It votes only for
//     logs that reach the floor. So it acts as if it had forgotten nothing, and catches up as any follower does.
//  5. A group in which old disks were a majority may have lost entries. It is recovered from its newest log, as by
//     `edgectl node recover`, so that no offset and no term is used twice.
//
// A crash repeats steps 3 to 5. The state is in two files of the data directory, which older releases ignore.
package resync
