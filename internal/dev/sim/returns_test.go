package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"edged/internal/cluster/split"
	"edged/internal/env"
	"edged/record"
)

// One node recovers the cluster, through power cuts. The lost nodes return, with or without the survivor, and at old or
// new addresses.

const (
	lawRemoved  = "a node that has learned of its removal takes no record after any restart"
	lawStranded = "both halves name the records that the cluster lacks"
)

func runReturns(w *world) {
	r := formForScript(w)
	time.Sleep(failOverWithin)
	r.write(5, liveWithin)
	time.Sleep(time.Second)
	left := w.anyMachine(func(m *machine) bool { // one without a majority of its own
		voters := m.life.n.Host().Partition(record.MetadataGroup).View().Voters
		return !m.witness && (len(voters) > 1 || voters[0].Node() != m.life.id)
	})
	lost := slices.DeleteFunc(slices.Clone(w.machines), func(m *machine) bool { return m == left })
	r.switchOff(lost...)
	r.recoverThroughPowerCuts(left)
	kept, stranded := r.ackedOn(left), 0
	if len(kept) != 5+3 {
		w.fail(lawAckedKept, "the survivor has %d of 8 records", len(kept))
	}
	if w.chance(2) { // they cannot know
		r.switchOff(left)
		r.switchOn(lost...)
		stranded = r.write(4, liveWithin)
		time.Sleep(time.Second)
		r.switchOn(left)
	} else {
		if w.chance(2) {
			lost[0].move()
		}
		r.switchOn(lost...)
	}
	if !w.await(settleWithin, func() bool { return !slices.ContainsFunc(lost, func(m *machine) bool { return !ended(m.life) }) }) {
		w.fail(lawRemoved, "a lost node runs on beside the survivor")
	}
	r.checkStranded(left, lost, stranded)
	r.switchOff(w.machines...)
	if r.switchOn(lost...); r.write(1, 2*failOverWithin) > 0 {
		w.fail(lawRemoved, "a removed node has acknowledged a record")
	}
	r.switchOff(lost...)
	if r.switchOn(left); r.write(1, liveWithin) == 0 || len(r.ackedOn(left)) != len(kept)+1 {
		w.fail(lawAckedKept, "the survivor has %d records, and had %d", len(r.ackedOn(left)), len(kept))
	}
	r.checkStranded(left, lost, stranded)
}

func (r *scriptRun) switchOff(ms ...*machine) {
	for _, m := range ms {
		if m.life != nil {
			m.powerCut(r.survivingPercent())
		}
	}
}

func (r *scriptRun) switchOn(ms ...*machine) {
	for _, m := range ms {
		r.revive(m)
	}
}

// recoverThroughPowerCuts runs the command once. The node must finish by itself.
func (r *scriptRun) recoverThroughPowerCuts(left *machine) {
	time.Sleep(15 * time.Second) // until the connections have timed out
	left.disk.setSlow(20 * time.Millisecond)
	l := left.life
	r.wg.Go(func() { l.recover() })
	r.await(liveWithin, func() bool { _, err := left.mem.Stat(dataDir + "/recovery.json"); return err == nil })
	for range r.rng.IntN(4) {
		time.Sleep(r.moment(700 * time.Millisecond))
		r.switchOff(left)
		r.switchOn(left)
	}
	if r.write(3, liveWithin) < 3 {
		r.fail(lawLive, "%s takes no records after its recovery", left.name)
	}
}

// checkStranded compares the counts of both halves with the disks.
func (r *scriptRun) checkStranded(left *machine, lost []*machine, acked int) {
	shared, said, most := r.valuesOn(left), strings.Join(r.problems(left), "\n"), 0
	for _, m := range lost {
		lacking := 0
		for v := range r.valuesOn(m) {
			if !shared[v] {
				lacking++
			}
		}
		most = max(most, lacking)
		stop, err := split.Stopped(env.Dir{FS: m.mem, Path: dataDir})
		if err != nil || stop == nil || stop.Records != int64(lacking) || lacking > 0 && !strings.Contains(said, fmt.Sprintf("holds %d record", lacking)) {
			r.fail(lawStranded, "%s has %d such records, and has stored %+v, %v; the survivor says: %s", m.name, lacking, stop, err, said)
		}
	}
	if most < acked || most == 0 && strings.Contains(said, "former node") {
		r.fail(lawStranded, "%d were acknowledged and %d are stored; the survivor says: %s", acked, most, said)
	}
}
