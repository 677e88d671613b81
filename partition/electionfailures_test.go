package partition

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// sweepFailure is what happens to a site of electionsweep_test.go. It ends with a connected majority, and the time of
// the election runs from there.
type sweepFailure struct {
	name string
	tell func(*sweep)
	// extra is added to the bound.
	extra Time
	// changesVoters is true if the site needs a spare node.
	changesVoters bool
}

var sweepFailures = []sweepFailure{
	{name: "kill", tell: func(w *sweep) { w.crash(0, true) }},
	{name: "freeze", tell: func(w *sweep) { w.pause(0) }},
	{name: "cut", tell: (*sweep).dropFrames},
	{name: "held frames", tell: (*sweep).holdFrames},
	{name: "power cut", tell: (*sweep).cutAllPower},
	{name: "second failure", tell: (*sweep).failTwice},
	{name: "hung disk", tell: (*sweep).cutBesideHungDisk},
	{name: "pausing links", tell: (*sweep).killOnPausingLinks, extra: sweepPauses},
	{name: "change of voters", tell: (*sweep).killDuringMove, changesVoters: true},

	// These hindrances last until the replicas are quiet.
	{name: "a stall ends", tell: (*sweep).stallAndRecover},
	{name: "a rival dies", tell: (*sweep).hinderUntilDeath},
	{name: "a node returns", tell: (*sweep).hinderUntilReturn},
	{name: "lost grants end", tell: (*sweep).hinderUnseen, extra: sweepQuiet},
	{name: "one-way cuts end", tell: (*sweep).cutOneWay, extra: sweepQuiet},
}

// anotherNode returns a node of the site that is not the first.
func (w *sweep) anotherNode() int { return 1 + w.rng.IntN(w.site.nodes-1) }

// hindranceTime is long enough for the longest quiet in most runs.
func (w *sweep) hindranceTime() Time { return w.between(5*time.Second, 40*time.Second) }

// dropFrames cuts the first node off for 1 to 3 s.
func (w *sweep) dropFrames() {
	for i := range w.nodes {
		w.faults.cut[[2]int{0, i}] = true
		w.faults.cut[[2]int{i, 0}] = true
	}
	w.write(w.between(time.Second, 3*time.Second))
	clear(w.faults.cut)
}

// holdFrames is the same cut as TCP shows it: the frames arrive afterwards.
func (w *sweep) holdFrames() {
	heals := w.now + w.between(time.Second, 3*time.Second)
	w.faults.delay = func(from, to int) Time {
		usual := w.between(ms/20, 3*ms)
		if from == 0 || to == 0 {
			return max(heals-w.now, 0) + usual
		}
		return usual
	}
	w.write(heals - w.now)
}

func (w *sweep) cutAllPower() {
	for i := range w.nodes {
		w.crash(i, false)
	}
	for _, i := range w.rng.Perm(len(w.nodes)) {
		w.run(w.between(0, 500*ms))
		w.boot(i)
	}
}

// failTwice kills another node during the election. Of three nodes, one of the two then returns.
func (w *sweep) failTwice() {
	w.crash(0, true)
	w.write(w.between(0, 2*w.slowestCard()))
	second := w.anotherNode()
	w.crash(second, true)
	if w.site.nodes > 3 {
		return
	}
	w.write(w.between(0, time.Second))
	dead := []int{0, second}
	w.boot(dead[w.rng.IntN(len(dead))])
}

func (w *sweep) cutBesideHungDisk() {
	hung := w.anotherNode()
	if w.site.hasWitness { // A partition of two voters gets over a hung disk by StandAside, and not by an election.
		hung = witnessNode
	}
	w.nodes[hung].card = hungCard
	w.dropFrames()
}

// killOnPausingLinks leaves a bare majority that has learned of pauses. A cut in one direction then lets one survivor
// see an outage, and the others a failover.
func (w *sweep) killOnPausingLinks() {
	w.faults.delay = w.radio
	w.write(30 * time.Second)
	if w.rng.IntN(2) == 0 {
		w.faults.delay = func(_, _ int) Time { return 100 * ms }
	}
	w.leaveBareMajority()
	last := w.site.nodes - 1
	w.faults.cut[[2]int{last - 1, last}] = true
	w.write(w.between(0, 8*time.Second))
	clear(w.faults.cut)
}

func (w *sweep) leaveBareMajority() {
	for i := range w.site.nodes / 2 {
		w.crash(i, false)
	}
}

// killDuringMove replaces one voter of each partition by the spare node. The first node dies at any step of that
// change, or just before the first step.
func (w *sweep) killDuringMove() {
	const syncsOfMove = 12
	spare := w.site.nodes
	diesFirst := w.rng.IntN(4) == 0
	if diesFirst {
		w.crash(0, true)
	}
	for _, a := range slices.Clone(w.assigned) {
		voters := slices.Clone(a.Voters)
		voters[w.rng.IntN(len(voters))] = w.replica(spare, a.Group)
		w.reassign(a.Group, voters...)
	}
	if !diesFirst {
		w.write(w.between(0, syncsOfMove*w.slowestCard()))
		w.crash(0, true)
	}
}

// stallAndRecover leaves a bare majority, in which one disk stalls for a long time.
func (w *sweep) stallAndRecover() {
	stalled := w.nodes[w.site.nodes-1]
	usual, lasts := stalled.card, w.hindranceTime()
	stalled.card = hungCard
	w.leaveBareMajority()
	w.write(lasts)
	stalled.card = usual
	for i := range stalled.disk {
		stalled.disk[i].at = w.now + Time(i)*usual
		stalled.disk[i].took = usual
	}
	if len(stalled.disk) > 0 {
		stalled.disk[0].took = lasts
	}
}

// loseGrants loses the granted pre-votes for some time, so each campaign meets the requests of its rivals and fails.
func (w *sweep) loseGrants(lasts Time) {
	w.faults.tap = func(f simFrame) bool {
		m := raftIn(f, pb.MsgPreVoteResp)
		return m != nil && !m.GetReject()
	}
	w.write(lasts)
	w.faults.tap = nil
}

func (w *sweep) hinderUntilDeath() {
	w.cutAllPower()
	w.loseGrants(w.hindranceTime())
	w.crash(0, w.rng.IntN(2) == 0)
}

func (w *sweep) hinderUntilReturn() {
	w.crash(0, true)
	w.loseGrants(w.hindranceTime())
	w.boot(0)
}

func (w *sweep) hinderUnseen() {
	w.crash(0, true)
	w.loseGrants(w.hindranceTime())
}

// cutOneWay restarts all nodes behind links of which a third work in only one direction, or in none. In
// half of the runs only a bare majority is left.
func (w *sweep) cutOneWay() {
	for from := range w.nodes {
		for to := range w.nodes {
			w.faults.cut[[2]int{from, to}] = w.rng.IntN(3) == 0
		}
	}
	w.cutAllPower()
	if w.rng.IntN(2) == 0 {
		w.leaveBareMajority()
	}
	w.write(w.hindranceTime())
	clear(w.faults.cut)
}
