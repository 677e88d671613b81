package upgrade

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"edged/internal/progress"
	"edged/record"
)

const (
	// tick is the step in which running time is counted. Run counts ticks and reads no clock, so a clock that jumps, or a
	// process that was frozen, adds at most one.
	tick = 10 * time.Second
	// The running time is saved firstSave after a start, then at doubling intervals up to maxSaveInterval, and at a stop.
	// So a node that loses power often still advances, and one that runs on writes four times a day.
	firstSave       = 5 * time.Minute
	maxSaveInterval = 6 * time.Hour
)

// Cluster is what a Gate needs of its node.
type Cluster interface {
	// Features returns the features that the metadata has enabled, and those that this node's identity file names.
	Features() (enabled, saved record.FeatureSet)
	// Nodes asks all registered nodes for their progress.
	Nodes(ctx context.Context) ([]Node, error)
	// Enable enables the features that all nodes know, also those that are held back.
	Enable(ctx context.Context) error
	// Delay returns the setting upgrade-finish-after; 0 is never.
	Delay() time.Duration
	// Save replaces the checkpoint durably.
	Save(checkpoint []byte) error
}

// Config describes one start of a node.
type Config struct {
	Cluster    Cluster
	Known      []record.Feature  // by this release
	Lazy       record.FeatureSet // enabled at their first use; each level has a feature that is not
	Node       record.NodeID
	Boot       uint64 // the boot counter
	Member     bool   // the data directory belongs to a cluster
	Checkpoint []byte // as saved last; nil if there is none
	Logger     *slog.Logger
}

// checkpoint is what a node stores in a file. Its loss only delays the finish.
type checkpoint struct {
	Node    record.NodeID `json:"node"`
	Level   string        `json:"level"` // of the release that wrote it
	Boot    uint64        `json:"boot"`
	Founder bool          `json:"founder"` // the node began with this release, and has joined no existing cluster
	RanMs   int64         `json:"ran_ms"`
	// Founders has the features that the other founders knew when the cluster was formed. It is never changed in place.
	Founders map[record.NodeID]record.FeatureSet `json:"founders,omitempty"`
}

// resume returns the checkpoint with which a start begins.
func resume(cfg Config) checkpoint {
	now := checkpoint{Node: cfg.Node, Level: newest(cfg.Known, cfg.Known).Since, Boot: cfg.Boot, Founder: !cfg.Member}
	var last checkpoint
	if json.Unmarshal(cfg.Checkpoint, &last) != nil || last.Node != now.Node || last.Level != now.Level {
		return now
	}
	now.Founder = last.Founder
	now.Founders = last.Founders
	if now.Boot == last.Boot || now.Boot == last.Boot+1 { // else another release ran in between: the upgrade was undone
		now.RanMs = last.RanMs
	}
	return now
}

// Gate decides for one node which features wait for the end of the upgrade.
type Gate struct {
	cfg    Config
	saving sync.Mutex // orders the writes; mu is not held during one
	mu     sync.Mutex
	state  checkpoint
}

// Open returns the gate of a node that starts. It writes nothing once the upgrade is finished.
func Open(cfg Config) *Gate {
	g := &Gate{cfg: cfg, state: resume(cfg)}
	g.saveProgress()
	return g
}

func (g *Gate) current() checkpoint {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.state
}

func (g *Gate) save() error {
	g.saving.Lock()
	defer g.saving.Unlock()
	b, err := json.Marshal(g.current())
	if err != nil {
		return err
	}
	return g.cfg.Cluster.Save(append(b, '\n'))
}

func (g *Gate) saveProgress() {
	if _, saved := g.cfg.Cluster.Features(); len(above(g.cfg.Known, saved)) == 0 {
		return
	}
	if err := g.save(); err != nil {
		g.cfg.Logger.Warn("the running time of this release cannot be saved, so the upgrade may finish later", "err", err)
	}
}

// Joined records that the node enters an existing cluster, whose level then applies.
func (g *Gate) Joined() error {
	g.mu.Lock()
	g.state.Founder = false
	g.mu.Unlock()
	return g.save()
}

// Founded records which features the other founders know. So a founder that dies at once does not leave the new cluster
// with an upgrade to finish.
func (g *Gate) Founded(features map[record.NodeID]record.FeatureSet) {
	if len(features) == 0 {
		return
	}
	g.mu.Lock()
	g.state.Founders = features
	g.mu.Unlock()
	g.saveProgress()
}

// Founders returns what Founded has recorded. The caller must not change it.
func (g *Gate) Founders() map[record.NodeID]record.FeatureSet { return g.current().Founders }

// Founder reports whether the node has founded its cluster with this release.
func (g *Gate) Founder() bool { return g.current().Founder }

// Held returns the features that wait for the end of the upgrade. A new cluster holds back nothing. Its first features set
// its level, which is that of its oldest founder.
func (g *Gate) Held() []record.Feature {
	enabled, saved := g.cfg.Cluster.Features()
	// Every node saves the baseline at its start, so those bits say nothing about the level of a new cluster.
	chosen := enabled | (saved &^ record.SetOf(record.Baseline))
	if g.Founder() && chosen&^g.cfg.Lazy == 0 {
		return nil
	}
	return above(g.cfg.Known, enabled|saved)
}

// Progress returns this node's progress.
func (g *Gate) Progress() Progress {
	return Progress{RanMs: g.current().RanMs, FinishAfterMs: g.cfg.Cluster.Delay().Milliseconds()}
}

// Status answers the request of that name.
func (g *Gate) Status(ctx context.Context, _ struct{}) (s State, err error) {
	s = State{Features: []string{}, Nodes: []Node{}}
	for _, f := range g.Held() {
		s.Features = append(s.Features, f.Name)
	}
	if s.Finished = len(s.Features) == 0; !s.Finished {
		s.Nodes, err = g.cfg.Cluster.Nodes(ctx)
	}
	return s, err
}

// Finish answers the request of that name. It changes nothing unless every node answers with this release.
func (g *Gate) Finish(ctx context.Context, req struct{}) (State, error) {
	s, err := g.Status(ctx, req)
	if err != nil {
		return s, err
	}
	if err := s.Refusal(); err != nil {
		return s, err
	}
	if err := g.cfg.Cluster.Enable(ctx); err != nil {
		return s, err
	}
	if !g.committed() {
		return s, fmt.Errorf("the upgrade finishes when all nodes are connected: %w", record.ErrNotReady)
	}
	return g.Status(ctx, req)
}

// committed reports whether the metadata is at the newest level.
func (g *Gate) committed() bool {
	enabled, _ := g.cfg.Cluster.Features()
	return len(above(g.cfg.Known, enabled)) == 0
}

// Run counts the running time, and finishes the upgrade when it is due. It returns when the upgrade is finished or ctx ends.
func (g *Gate) Run(ctx context.Context) {
	for ran, saveAt := time.Duration(0), firstSave; !g.committed(); {
		step := tick
		if delay := g.cfg.Cluster.Delay(); delay > 0 {
			step = min(tick, max(delay/20, tick/100))
		}
		if !progress.Sleep(ctx, step) {
			g.saveProgress()
			return
		}
		g.mu.Lock()
		g.state.RanMs += step.Milliseconds()
		g.mu.Unlock()
		if ran += step; ran >= saveAt {
			saveAt += min(saveAt, maxSaveInterval)
			g.saveProgress()
		}
		if err := g.finishIfDue(ctx); err != nil { // the status names the nodes that it waits for
			g.cfg.Logger.Debug("the upgrade cannot finish yet", "err", err)
		}
	}
}

// finishIfDue finishes the upgrade if every node agrees. It also completes a finish that was interrupted after this node
// had saved a new feature, of which the metadata's leader may know nothing.
func (g *Gate) finishIfDue(ctx context.Context) error {
	if g.committed() || (len(g.Held()) > 0 && g.Progress().left() > 0) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, tick)
	defer cancel()
	if s, err := g.Status(ctx, struct{}{}); err != nil || s.left() > 0 {
		return err
	}
	return g.cfg.Cluster.Enable(ctx)
}
