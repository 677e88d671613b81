package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"edged/node/backup/restore"
	"edged/node/repair/split"
	"edged/node/wiring"
	"edged/record"
	"edged/transport/wire"
)

// This file has the steps that the scripts for old disks, recoveries and restores share.

const (
	scriptTopic = "t"
	// giveUpCommand is the advice of both sides of a cluster that runs twice.
	giveUpCommand = "node give-up"
)

// scriptRun is a run with one client, which the script drives.
type scriptRun struct {
	*world
	client *router
}

// formForScript makes a cluster with the script's topic. Two nodes get a witness in half of the runs.
func formForScript(w *world, nodes int) *scriptRun {
	r := &scriptRun{world: w, client: newRouter(w, 1)}
	w.drawConditions()
	wrongClock(w)
	w.clock.ahead.Add(int64(24 * time.Hour)) // No step leads before 1970, which Linux does not allow.
	w.form(nodes)
	if nodes == 2 && w.chance(2) {
		addWitness(w)
	}
	w.createTopic(&topic{name: scriptTopic}, 1, 0, map[string]string{"retention.ms": "-1"})
	r.whole(lawLive)
	return r
}

// revive does what the program and its supervisor do: it starts a machine that is off, or whose node asks for a restart.
// A node that has stopped permanently stays off.
func (w *world) revive(m *machine) {
	if l := m.life; l != nil && ended(l) && errors.As(l.err, new(*wiring.ReopenError)) {
		m.kill()
	}
	if m.life == nil && !m.refused {
		m.powerOn()
		m.refused = m.start() != nil
	}
}

// isWhole reports whether all nodes run, and those with records are voters with equal logs. The only problem that a
// status may have is stranded records.
func (r *scriptRun) isWhole() bool {
	holders := 0
	for _, m := range r.machines {
		r.revive(m)
		if !m.witness {
			holders++
		}
	}
	if slices.ContainsFunc(r.machines, func(m *machine) bool {
		return m.life == nil || ended(m.life) || !m.life.registered() || m.life.n.Picture().Behind(m.life.id) > 0
	}) {
		return false
	}
	unsettled := func(p *part) bool {
		_, rs := r.replicas(p)
		return len(rs) != holders || len(rs[0].v.Voters) != holders || !r.led(p) || !r.settled(p)
	}
	if slices.ContainsFunc(r.hist.parts(), unsettled) {
		return false
	}
	isTrouble := func(problem string) bool { return !strings.Contains(problem, "stranded") }
	return !slices.ContainsFunc(r.problemsOf(r.machines...), isTrouble)
}

func (r *scriptRun) whole(law string) {
	if !r.await(settleWithin, r.isWhole) {
		r.fail(law, "the cluster is not whole after %v: %q", settleWithin, r.problemsOf(r.machines...))
	}
}

// giveUp does what `edgectl node give-up --yes` does at a machine.
func (w *world) giveUp(m *machine) {
	c := (&realClient{w: w, name: "operator"}).connect()
	defer func() { _ = c.Close() }()
	ctx, cancel := context.WithTimeout(context.Background(), liveWithin)
	defer cancel()
	w.story.tell(m.name, "IS TOLD TO GIVE UP")
	addr := fmt.Sprintf("%s:%d", m.addr(), nativePort)
	_, err := split.AskGiveUp.CallAt(ctx, c.Admin(), addr, struct{}{})
	if err == nil {
		_, err = split.GiveUp.CallAt(ctx, c.Admin(), addr, struct{}{})
	}
	if err != nil {
		w.fail(lawGivesUp, "%s answers: %v", m.name, err)
	}
}

// write sends records to the script's topic through some machines, and returns how many were acknowledged in time.
func (r *scriptRun) write(machines []*machine, count int, within time.Duration) (done int) {
	if count == 0 || r.over() {
		return 0
	}
	p := r.hist.topics[scriptTopic].partitions[0]
	r.await(within, func() bool {
		l := r.client.pick()
		if l == nil || ended(l) || !slices.Contains(machines, l.m) {
			r.client.leader = record.NoNode
			return false
		}
		s := r.hist.begin(p, "script", -1, -1, 1, 0, wire.AcksAll)
		res := <-r.client.send(l, s, false)
		r.client.learn(res.Err)
		if res.Err == nil {
			r.hist.ack(s, res)
			done++
		}
		return done == count
	})
	return done
}

// mustWrite fails the run unless the machines take the records.
func (r *scriptRun) mustWrite(machines []*machine, count int, law, when string) {
	if done := r.write(machines, count, liveWithin); done < count {
		r.fail(law, "%d of %d records are taken %s: %q", done, count, when, r.problemsOf(machines...))
	}
}

// checkServed fails the run unless the machines serve the records. Here a stranded record does not count.
func (w *world) checkServed(entries []entry, law string, by ...*machine) {
	w.awaitKept(func() *violation {
		var served []holding
		for _, m := range by {
			if m.life != nil {
				served = append(served, m.life.served())
			}
		}
		for _, e := range entries {
			if !anyAccountsFor(served, e) {
				return &violation{law, fmt.Sprintf("%v is not served: %q", e, w.problemsOf(by...))}
			}
		}
		return nil
	})
}

// awaitStopped fails the run unless the nodes of the machines end.
func (w *world) awaitStopped(machines []*machine, law string) {
	for _, m := range machines {
		if !w.await(settleWithin, func() bool { return m.life == nil || ended(m.life) }) {
			w.fail(law, "%s runs on: %q", m.name, w.problemsOf(m))
		}
	}
}

// stepClock sets the clock of all machines or of one machine, at every second call on average.
func (w *world) stepClock() {
	switch w.rng.IntN(4) {
	case 0:
		setClock(w)
	case 1:
		skewOne(w)
	}
}

// says reports whether a problem of one of the machines has the words.
func (w *world) says(words string, machines ...*machine) bool {
	hasWords := func(problem string) bool { return strings.Contains(problem, words) }
	return slices.ContainsFunc(w.problemsOf(machines...), hasWords)
}

// mustBackUp adds a run to a backup.
func (w *world) mustBackUp(dir string) {
	var err error
	succeeds := func() bool {
		err = w.checkedBackup(dir)
		return err == nil
	}
	if !w.over() && !w.await(settleWithin, succeeds) {
		w.fail(lawLive, "no backup succeeds: %v", err)
	}
}

// restoreFrom adds a machine with the cluster of a backup. The machine is off.
func (w *world) restoreFrom(dir string) *machine {
	m := w.addMachine(1, nil)
	w.story.tell(m.name, "IS RESTORED")
	options := restore.Options{DataDir: dataDir, FS: m.mem, Now: w.clock.now()}
	if _, err := restore.Run(context.Background(), dir, options); err != nil {
		w.fail(lawRuns, "the restore fails: %v", err)
	}
	w.books.rewound = true
	clear(w.past.states)
	clear(w.past.clusters)
	return m
}

// replaceByBackup destroys the cluster, and starts a new node from a backup.
func (w *world) replaceByBackup(dir string) {
	w.destroyDisks(w.machines, w.readBackup(dir))
	for _, m := range w.machines {
		m.removed = true
	}
	m := w.restoreFrom(dir)
	if !w.over() {
		w.boot(m)
	}
}
