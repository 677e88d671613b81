package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"edged/internal/data/stranded"
	"edged/internal/env"
	"edged/node"
	"edged/record"
	"edged/storage"
	"edged/transport/wire"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Some disks of a cluster are put back to images, and the machines start in any order, any number of times. Old disks
// with a majority give offsets and epochs out again, so this run has its own clients and checks.

const (
	lawOldDisk = "an old disk takes nothing from a healthy one (law 15)"
	lawResync  = "an old disk catches up by itself"
	lawSplit   = "nodes with different histories say so"

	scriptTopic = "t"
)

// scriptRun is a run with one client, which the script drives.
type scriptRun struct {
	*world
	client *router
	sent   int
	acked  map[string]bool
}

// formForScript makes a cluster of two, of two and a witness, or of three.
func formForScript(w *world) *scriptRun {
	r := &scriptRun{world: w, client: newRouter(w, 1), acked: map[string]bool{}}
	w.drawConditions()
	w.form(2 + w.rng.IntN(2))
	if len(w.machines) == 2 && w.chance(2) {
		addWitness(w)
	}
	w.createTopic(&topic{name: scriptTopic}, 1, 0, map[string]string{"retention.ms": "-1"})
	r.whole(lawLive)
	return r
}

func runImages(w *world) {
	r := formForScript(w)
	for round := 0; round < 2 && !w.over() && r.restoreSome(); round++ {
	}
}

// restoreSome reports whether the cluster is whole again.
func (r *scriptRun) restoreSome() bool {
	time.Sleep(failOverWithin) // a change of the voters needs the old ones until it has ended
	order := slices.Clone(r.machines)
	r.rng.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	old := order[:1+r.rng.IntN(len(order)-1)]
	healthy := order[len(old):]
	unaware := len(healthy) == 2 && r.chance(4) // one of them cannot know that the image is old
	if unaware {
		healthy[0].powerCut(100)
	}
	images := r.takeImages(old)
	if r.write(20, liveWithin) == 0 {
		r.fail(lawLive, "no record is taken after the images were made")
	}
	time.Sleep(2 * time.Second)
	kept := map[*machine]map[string]bool{}
	for _, m := range healthy {
		kept[m] = r.ackedOn(m)
		m.writeBack()
		if m.life != nil && r.chance(2) {
			m.kill()
		}
	}
	r.restore(old, images)
	r.startInAnyOrder()
	whole := r.await(settleWithin, r.isWhole)
	r.check(kept, whole, unaware)
	return whole
}

func (r *scriptRun) restore(old []*machine, images []*vfs.MemFS) {
	for i, m := range old {
		r.switchOff(m)
		m.mem, m.last, m.refused = images[i].CrashClone(vfs.CrashCloneCfg{}), storage.Identity{}, false
		r.story.tell(m.name, "IMAGE RESTORED")
	}
	if 2*len(old) >= len(r.machines) {
		r.hist.epochsReused.Store(true)
	}
	r.acked = map[string]bool{}
}

func TestImages_recordsCopiedFromALaterImageAreNoFork(t *testing.T) {
	runCase(t, 2, profile{script: func(w *world) {
		r := &scriptRun{world: w, client: newRouter(w, 1), acked: map[string]bool{}}
		w.drawConditions()
		w.form(3)
		w.createTopic(&topic{name: scriptTopic}, 1, 0, nil)
		r.whole(lawLive)
		old, healthy := w.machines[:2], w.machines[2]
		images := r.takeImages(old[:1])
		for _, m := range w.machines { // the later image has a newer term
			m.kill()
			w.revive(m)
			r.whole(lawLive)
		}
		r.write(3, liveWithin)
		images = append(images, r.takeImages(old[1:])...)
		r.write(3, liveWithin)
		time.Sleep(2 * time.Second)
		kept := map[*machine]map[string]bool{healthy: r.ackedOn(healthy)}
		healthy.kill()
		r.restore(old, images)
		for _, m := range old {
			w.revive(m)
		}
		time.Sleep(failOverWithin)
		r.check(kept, r.await(settleWithin, r.isWhole), false)
	}})
}

// writeBack does what the kernel does within 30 s: it makes durable what the node has seen of its peers.
func (m *machine) writeBack() {
	for _, name := range []string{dataDir + "/lineage.progress", dataDir} {
		if f, err := m.mem.Open(name); err == nil {
			_ = errors.Join(f.Sync(), f.Close()) // memory does not fail
		}
	}
}

// takeImages copies disks that run, or that are stopped for it.
func (r *scriptRun) takeImages(of []*machine) (images []*vfs.MemFS) {
	for _, m := range of {
		r.write(3, liveWithin)
		switch r.rng.IntN(3) {
		case 0:
			m.powerCut(r.survivingPercent())
		case 1:
			_ = m.shutDown() // it reports a failure itself
		}
		r.story.tell(m.name, "IMAGE TAKEN")
		if images = append(images, m.image(100, rand.New(rand.NewPCG(r.rng.Uint64(), 6)))); m.life == nil {
			r.boot(m)
			time.Sleep(failOverWithin)
		}
	}
	r.createTopic(&topic{name: fmt.Sprint("later", r.sent)}, 1, 0, nil) // so that a witness writes too
	return images
}

func (r *scriptRun) startInAnyOrder() {
	writes := r.chance(2)
	for range r.rng.IntN(10) {
		m := r.machines[r.rng.IntN(len(r.machines))]
		r.switchOff(m)
		r.revive(m)
		if time.Sleep(r.moment(8 * time.Second)); writes {
			r.write(3, failOverWithin)
		}
	}
}

// revive does what the program and its supervisor do: it starts a machine that is off, or whose node asks for a restart.
// A node that has stopped permanently stays off.
func (w *world) revive(m *machine) {
	if l := m.life; l != nil && ended(l) && errors.As(l.err, new(*node.ReopenError)) {
		m.kill()
	}
	if m.life == nil && !m.refused {
		m.powerOn()
		m.refused = m.start() != nil
	}
}

// write returns how many of so many records were acknowledged in time.
func (r *scriptRun) write(count int, within time.Duration) (done int) {
	r.await(within, func() bool {
		l := r.client.pick()
		if l == nil || ended(l) {
			r.client.leader = record.NoNode
			return false
		}
		r.sent++
		value, b := fmt.Sprint("value ", r.sent), record.NewBuilder(record.None, 1<<10)
		b.Append(1, nil, []byte(value), nil)
		res := <-l.produce(wire.ProduceRequest{Topic: scriptTopic, Acks: wire.AcksAll, Epoch: record.NoEpoch, TimeoutMs: 2000, Batch: b.Build()}, requestTimeout)
		if r.client.learn(res.Err); res.Err == nil {
			r.acked[value] = true
			done++
		} else if !never(res.Err) {
			r.acked[value] = false // it may be in a log
		}
		return done == count
	})
	return done
}

// isWhole reports whether all nodes run, and those with records are voters with equal logs.
func (r *scriptRun) isWhole() bool {
	holders := 0
	for _, m := range r.machines {
		if r.revive(m); !m.witness {
			holders++
		}
	}
	if slices.ContainsFunc(r.machines, func(m *machine) bool {
		return m.life == nil || ended(m.life) || !m.life.registered() || m.life.n.Picture().Behind(m.life.id) > 0
	}) {
		return false
	}
	return !slices.ContainsFunc(r.hist.parts(), func(p *part) bool {
		_, rs := r.replicas(p)
		return len(rs) != holders || len(rs[0].v.Voters) != holders || !r.led(p) || !r.settled(p)
	}) && !slices.ContainsFunc(r.problems(r.machines...), func(p string) bool { return !strings.Contains(p, "stranded") })
}

func (r *scriptRun) whole(law string) {
	if !r.await(settleWithin, r.isWhole) {
		r.fail(law, "the cluster is not whole after %v: %v", settleWithin, r.problems(r.machines...))
	}
}

func (r *scriptRun) problems(of ...*machine) (all []string) {
	for _, m := range of {
		if m.life != nil && !ended(m.life) {
			d, _ := ask(m.life, requestTimeout, func(ctx context.Context, b wire.Broker) wire.NodeDescription {
				d, _ := b.DescribeNode(ctx, record.NoNode)
				return d
			})
			all = append(all, d.Problems...)
		}
	}
	return all
}

// valuesOn reads the records on a machine's disk.
func (r *scriptRun) valuesOn(m *machine) map[string]bool {
	values := map[string]bool{}
	s, err := storage.Open(dataDir, m.image(100, rand.New(rand.NewPCG(1, 1))), storage.Options{ReadOnly: true})
	if err != nil {
		r.fail(lawHealthy, "%s: %v", m.name, err)
		return values
	}
	for _, g := range s.Groups() {
		entries, _ := s.Entries(g.Group, g.Base.Index+1, g.LastIndex+1, 1<<30) // what cannot be read counts as lost
		for _, e := range slices.DeleteFunc(entries, func(e storage.Entry) bool { return e.Kind != storage.KindBatch }) {
			for rec, err := range record.Batch(e.Data).Records() {
				values[string(rec.Value)] = err == nil
			}
		}
	}
	if err := s.Close(); err != nil {
		r.fail(lawHealthy, "%s: %v", m.name, err)
	}
	return values
}

// strandedOn reads the records that a machine has set aside.
func (r *scriptRun) strandedOn(m *machine) map[string]bool {
	values := map[string]bool{}
	dir := env.Dir{FS: m.mem, Path: dataDir}
	sets, err := stranded.List(dir)
	for _, set := range sets {
		err = errors.Join(err, set.Batches(dir, func(b record.Batch) error {
			for rec, err := range b.Records() {
				values[string(rec.Value)] = err == nil
			}
			return nil
		}))
	}
	if err != nil {
		r.fail(lawHealthy, "%s: %v", m.name, err)
	}
	return values
}

func (r *scriptRun) ackedOn(m *machine) map[string]bool {
	values := r.valuesOn(m)
	maps.DeleteFunc(values, func(v string, _ bool) bool { return !r.acked[v] })
	return values
}

// check compares the disks with what the healthy ones had kept, and with what was acknowledged since.
func (r *scriptRun) check(kept map[*machine]map[string]bool, whole, mayPart bool) {
	anywhere := map[string]bool{}
	setAside := map[string]bool{}
	for _, m := range r.machines {
		maps.Copy(setAside, r.strandedOn(m))
	}
	maps.Copy(anywhere, setAside)
	for _, m := range r.machines {
		values := r.valuesOn(m)
		maps.Copy(anywhere, values)
		want := maps.Clone(kept[m])
		if whole && !m.witness {
			want = maps.Clone(r.acked)
			maps.DeleteFunc(want, func(v string, _ bool) bool { return setAside[v] })
			for _, k := range kept {
				maps.Copy(want, k)
			}
		}
		for v, acked := range want {
			if acked && !values[v] {
				r.fail(lawOldDisk, "%s lacks %q", m.name, v)
			}
		}
	}
	for v, acked := range r.acked {
		if acked && !anywhere[v] {
			r.fail(lawAckedKept, "%q was acknowledged after the restore, and is on no disk", v)
		}
	}
	switch said := r.problems(slices.Collect(maps.Keys(kept))...); {
	case whole:
		r.checkMetadata()
		if r.write(1, liveWithin) == 0 {
			r.fail(lawLive, "no record is taken after the resync")
		}
	case !mayPart:
		r.whole(lawResync)
	case !strings.Contains(strings.Join(said, " "), "different histories"):
		r.fail(lawSplit, "the healthy nodes say: %v", said)
	}
}
