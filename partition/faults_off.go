//go:build !edged_faults

package partition

// Faults that tests plant on purpose, to prove that the simulator finds them. Without the build tag
// they are constants: the compiler drops every check and no release can have one.
const (
	faultNoBootID       = false // frames of an earlier process are accepted
	faultIgnoreDigests  = false // digests of led groups are not compared
	faultEarlyAnswer    = false // messages leave before their save
	faultEarlyVote      = false // vote requests leave before their save
	faultKeepNextOffset = false // the next offset stays as it was when the log is cut
	faultLoseProducers  = false // snapshots carry no producer table
	faultStaleReads     = false // a leader serves before it committed in its epoch
	faultOffsetAtApply  = false // the offset after applied entries is given, not that after the log
	faultNoSnapshot     = false // a follower behind the log's base gets no snapshot
	faultHighTooEarly   = false // a new leader's high watermark is the end of its log
	faultForgetConf     = false // a configuration change is written down when other things are
	faultNoSegment      = false // a snapshot is installed without its compacted segment
	faultNoSequences    = false // producers' sequence numbers are not checked

	faultMarkTwice      = false // a mark of ContinueAlone is carried out again
	faultAnyVoters      = false // a replica continues alone whatever its configuration is
	faultCommitUnsaved  = false // it commits its log before that is on disk
	faultAloneEndsDoubt = false // it forgets that a power cut may have taken entries
	faultRejoinEarly    = false // a promoted replica counts as complete at once

	faultNoStable = false // the stable offset ignores open transactions
	faultLoseOpen = false // a snapshot or a checkpoint forgets which transactions are open
)
