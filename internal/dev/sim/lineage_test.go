package sim

import (
	"errors"
	"io/fs"
	"slices"
	"time"

	"edged/record"
)

// In the profile "no-lineage" some disks go back to images of a release that kept no lineage. They start apart from the
// healthy nodes, take records, and are upgraded before they meet their partners. Either log may be the longer one, and
// either may have the higher term.

func runNoLineage(w *world) {
	r := formForScript(w, 2+w.rng.IntN(2))
	time.Sleep(failOverWithin) // A change of the voters needs the old voters until it has ended.
	if w.over() {
		return
	}
	old := r.drawOldDisks()
	healthy := w.allBut(old...)
	images := r.takeImages(old)
	r.upgrade(w.machines)
	r.goOn(w.machines)
	r.mustWrite(w.machines, 1, lawLive, "after the images were made")
	r.whole(lawLive)
	kept := r.heldBy(healthy)
	for _, m := range healthy {
		m.writeBack()
	}

	w.cutApart(old, healthy)
	r.putBack(old, images)
	r.forgetLineage(old)
	r.switchOn(old...)
	r.goOn(old)
	r.upgrade(old)
	time.Sleep(w.moment(10 * time.Second))
	w.stepClock()
	healNetwork(w)
	r.checkReturn(kept, old)
}

// drawOldDisks returns any one machine, or machines that can take records without the others.
func (r *scriptRun) drawOldDisks() []*machine {
	order := r.shuffled()
	if r.chance(5) {
		return order[:1]
	}
	if len(order) == 3 {
		return order[:2]
	}
	return slices.DeleteFunc(order, func(m *machine) bool {
		voters := m.life.n.Host().Partition(record.MetadataGroup).View().Voters
		return voters[0].Node() != m.life.id
	})
}

// goOn gives the logs of some machines a random length and a random term.
func (r *scriptRun) goOn(machines []*machine) {
	for range 1 + r.rng.IntN(3) {
		if r.chance(2) {
			r.switchOff(machines...)
			r.stepClock()
			r.switchOn(machines...)
		}
		r.write(machines, 1+r.rng.IntN(15), liveWithin)
	}
	time.Sleep(2 * time.Second)
}

func (w *world) cutApart(some, others []*machine) {
	for _, a := range some {
		for _, b := range others {
			w.story.tell("script", "CUT: %s | %s", a.name, b.name)
			w.net.Cut(a.addr(), b.addr())
		}
	}
}

// upgrade restarts machines as if their last run had been of a release without lineage.
func (r *scriptRun) upgrade(machines []*machine) {
	r.forgetLineage(machines)
	r.switchOn(machines...)
}

// forgetLineage switches machines off, and leaves their disks as a release without lineage does.
func (r *scriptRun) forgetLineage(machines []*machine) {
	r.switchOff(machines...)
	for _, m := range machines {
		r.story.tell(m.name, "HAS NO LINEAGE")
		for _, name := range []string{"lineage", "lineage.progress"} {
			if err := m.mem.Remove(dataDir + "/" + name); err != nil && !errors.Is(err, fs.ErrNotExist) {
				r.fail(lawRuns, "the script cannot remove %s: %v", name, err)
			}
		}
		m.writeBack()
	}
}
