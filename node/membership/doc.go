// Package membership has no code. Its folders decide which nodes form a cluster, and what each node holds.
//
//	becoming a member   join/, meet/ (after a change of the cluster secret)
//	replicas and votes  placement/, outlast/ (what a rebalance would mend)
//	small sites         twovoters/, witnesses/
package membership
