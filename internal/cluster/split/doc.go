// Package split handles the nodes that a cluster has left behind: by a removal, a recovery or a restore. Such a node may
// return without knowing it, and take records.
//
// The cluster keeps a [History]: where each log ended when it went on without those nodes. Two nodes that may be of
// different halves exchange a [Message] in each direction, twice. So it does not matter which of them calls:
//
//  1. Each says who it is.
//  2. The node of the cluster sends a [Verdict] and its history.
//  3. The other node stores the verdict and stops. It counts its records beyond the history, which are stranded.
//  4. The node of the cluster stores that count, and shows it as a problem until the owner dismisses it.
//
// The stopped node passes the verdict on to the nodes that it names. If each half has removed the other, neither stops,
// and both show a problem: otherwise a recovery on a removed node could stop the cluster.
//
// The state is in two files of the data directory, which older releases ignore.
package split
