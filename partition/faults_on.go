//go:build edged_faults

package partition

import "fmt"

var (
	faultNoBootID, faultIgnoreDigests, faultEarlyAnswer, faultEarlyVote, faultKeepNextOffset,
	faultLoseProducers, faultStaleReads, faultOffsetAtApply, faultForgetConf, faultNoSnapshot, faultHighTooEarly,
	faultNoSequences, faultNoSegment, faultMarkTwice, faultAnyVoters, faultCommitUnsaved, faultAloneEndsDoubt,
	faultRejoinEarly, faultNoStable, faultLoseOpen bool
)

// PlantFault switches one fault on or off. It exists only under the build tag edged_faults.
func PlantFault(name string, on bool) error {
	f := map[string]*bool{
		"no-boot-id": &faultNoBootID, "ignore-claims": &faultIgnoreDigests, "early-answer": &faultEarlyAnswer,
		"early-vote": &faultEarlyVote, "keep-next-offset": &faultKeepNextOffset, "lose-producers": &faultLoseProducers,
		"stale-reads": &faultStaleReads, "offset-at-apply": &faultOffsetAtApply, "forget-conf": &faultForgetConf,
		"no-snapshot": &faultNoSnapshot, "high-too-early": &faultHighTooEarly, "no-sequences": &faultNoSequences,
		"no-kept": &faultNoSegment, "mark-twice": &faultMarkTwice, "any-voters": &faultAnyVoters,
		"commit-unsaved": &faultCommitUnsaved, "alone-ends-doubt": &faultAloneEndsDoubt, "rejoin-early": &faultRejoinEarly,
		"no-stable": &faultNoStable, "lose-open": &faultLoseOpen,
	}[name]
	if f == nil {
		return fmt.Errorf("no fault named %q", name)
	}
	*f = on
	return nil
}
