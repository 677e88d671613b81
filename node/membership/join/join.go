// Package join brings a node into a cluster: back into its own, into one that others have, or into a new one that it
// forms with them.
//
//	start ─┬─> resume: it was a member ────────────────────────────> member
//	       ├─> join: a member of a cluster lets it in ─> become ─────^
//	       └─> formation.go: enough new nodes agree ──> become ──────^
//
// joinerrors.go reports temporary failures to join. twin.go has the permanent ones: a duplicate or removed identity.
// door.go is the side of the member that is asked.
package join

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"edged/gossip"
	"edged/internal/progress"
	"edged/node/cluster"
	"edged/node/config"
	"edged/node/metadata"
	"edged/partition"
	"edged/record"
	"edged/storage"
	"edged/transport/peer"
)

// Node is what this package needs of the node that runs it.
type Node interface {
	// AskInfo asks another node for its identity and its bootstrap-expect.
	AskInfo(ctx context.Context, m gossip.Member) (id peer.Identity, expect int, err error)
	// AskForm sends a formation message. It returns the responder's identity and its response.
	AskForm(ctx context.Context, m gossip.Member, msg metadata.Message) (from peer.Identity, answer metadata.Message, err error)
	// AskIn asks a member of a cluster to admit this node. It returns the cluster id and the voters of its metadata.
	AskIn(ctx context.Context, m gossip.Member) (cluster record.ClusterID, voters []record.NodeID, err error)
	// Founded tells which features the other founders of a new cluster know, as far as this node has met them.
	Founded(features map[record.NodeID]record.FeatureSet)
	// StartHost starts the host of this node's replicas and sets it in the view.
	StartHost(cluster record.ClusterID) error
	// Announce gossips this node's State.
	Announce()
	// Wake makes the node reconcile its replicas with the metadata.
	Wake()
	// Fail stops the node with an error.
	Fail(err error)
}

// Config is what a Joiner works with.
type Config struct {
	Node     Node
	Settings config.Config
	Identity *storage.IdentityFile
	Store    *storage.Store
	View     *cluster.View
	Status   func(line string) // called with what the node waits for, whenever that changes
	Logger   *slog.Logger
}

// The interval between join attempts, and the timeout of one request to another node. An answer may need an fsync.
const (
	retryInterval = 200 * time.Millisecond
	askTimeout    = 2 * time.Second
	// wholeSitePause is the interval while the site has all its nodes. A spare may wait for years.
	wholeSitePause = 3 * time.Second
)

// Joiner is a node on its way into a cluster.
type Joiner struct {
	Config
	gossip *gossip.Gossip // set by Run, and used by it alone
	mu     struct {
		sync.Mutex
		form  *metadata.Formation // nil for a node that only joins
		state gossip.State
		text  string
		base  string // text without the join errors
		// met has the features of the nodes that this node has met while forming.
		met map[record.NodeID]record.FeatureSet
	}
	final    chan struct{}    // wakes Run when the proposal is final
	warnings joinErrorLimiter // owned by Run
}

// New returns a Joiner that does nothing before Run.
func New(c Config) *Joiner { return &Joiner{Config: c, final: make(chan struct{}, 1)} }

// State returns what other nodes learn of this one.
func (j *Joiner) State() gossip.State {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.mu.state
}

// Text describes the state in one line.
func (j *Joiner) Text() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.mu.text
}

func (j *Joiner) setState(state gossip.State, base, trouble string) {
	text := base + trouble
	j.mu.Lock()
	changed := j.mu.state != state || j.mu.text != text
	baseChanged := j.mu.state != state || base != j.mu.base
	j.mu.base = base
	stateChanged := j.mu.state != state
	j.mu.state, j.mu.text = state, text
	j.mu.Unlock()
	if changed {
		j.Status(text)
	}
	if baseChanged {
		j.Logger.Info(base) // trouble logs the errors, at a lower rate
	}
	if stateChanged {
		j.Node.Announce()
	}
}

// Run returns when the node is a member of a cluster, or has failed, or ctx has ended.
func (j *Joiner) Run(ctx context.Context, g *gossip.Gossip) {
	j.gossip = g
	if err := j.enter(ctx); err != nil && ctx.Err() == nil {
		j.Node.Fail(err)
	}
}

func (j *Joiner) enter(ctx context.Context) error {
	if err := j.loadFormation(); err != nil {
		return err
	}
	if id := j.Identity.Get(); !id.Cluster.IsZero() {
		return j.resume(ctx, id.Cluster)
	}
	ticker := time.NewTicker(retryInterval)
	defer ticker.Stop()
	for {
		done, err := j.step(ctx)
		if done || err != nil {
			return err
		}
		select {
		case <-ticker.C:
		case <-j.final:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// resume continues as a member of the cluster. The replica of the metadata must be there: a node that forgot its votes
// must not vote again under the same identity.
func (j *Joiner) resume(ctx context.Context, cluster record.ClusterID) error {
	if _, ok := j.Store.State(record.MetadataGroup); !ok {
		return config.BeyondRestart(fmt.Errorf("%s belongs to cluster %v but its copy of the metadata is gone: "+
			"a node that lost data must not keep its identity; "+
			"if it is the only node, run `edgectl repair` on the directory; "+
			"otherwise move the directory away and %s, the other nodes hold the data",
			j.Settings.DataDir, cluster, rejoin))
	}
	if err := j.findTwin(ctx); err != nil {
		return TwinError(err, j.Identity.Get().Node, j.Settings.DataDir)
	}
	if err := j.Node.StartHost(cluster); err != nil {
		return err
	}
	j.setState(gossip.StateMember, "member of cluster "+cluster.String(), "")
	return nil
}

// step tries once. done is true when the node is a member.
func (j *Joiner) step(ctx context.Context) (done bool, err error) {
	state, proposal := j.formation()
	if state == metadata.Final {
		return true, j.bootstrap(ctx, proposal)
	}
	var joinErrors []string
	if state != metadata.Accepted {
		for _, m := range j.gossip.Members() {
			if m.Alive && !m.Cluster.IsZero() && m.Node != j.Identity.Get().Node {
				joined, refusal, err := j.join(ctx, m)
				if joined || err != nil {
					return joined, err
				}
				if errors.Is(refusal, ErrSiteIsWhole) {
					j.setState(gossip.StateJoining, "waiting, because "+withoutPorts(refusal), "")
					progress.Sleep(ctx, wholeSitePause)
					return false, nil
				}
				if refusal != nil {
					const format = "node %d of cluster %v does not let this node in yet: %s"
					joinErrors = append(joinErrors, fmt.Sprintf(format, m.Node, m.Cluster, withoutPorts(refusal)))
				}
			}
		}
	}
	if !j.forming() {
		const text = "waiting for a node of the cluster at one of the join addresses to let this node in"
		j.setState(gossip.StateJoining, text, j.trouble(joinErrors))
		return false, nil
	}
	return false, j.tickFormation(ctx, joinErrors)
}

// join asks a member of a cluster to admit this node. refusal says why it was not admitted.
func (j *Joiner) join(ctx context.Context, m gossip.Member) (joined bool, refusal, _ error) {
	call, cancel := context.WithTimeout(ctx, 2*askTimeout)
	defer cancel()
	cluster, voters, err := j.Node.AskIn(call, m)
	switch {
	case errors.Is(err, metadata.ErrNodeIDTaken), IsTwin(err): // permanent: a retry cannot help
		return false, nil, TwinError(err, j.Identity.Get().Node, j.Settings.DataDir)
	case errors.Is(err, metadata.ErrNodeBanned):
		return false, nil, RemovedError(j.Identity.Get().Node, j.Settings.DataDir)
	case err != nil:
		return false, err, nil
	}
	if j.forming() {
		if _, err := j.stepFormation(metadata.LetIn{Cluster: cluster}); err != nil {
			return false, nil, err
		}
		if state, _ := j.formation(); state != metadata.Joined {
			return false, nil, nil // the nodes are about to agree on a new cluster after all
		}
	}
	a := &partition.Assignment{Group: record.MetadataGroup, Machine: partition.MetadataLog, Learners: []record.ReplicaID{metadata.MetadataReplica(j.Identity.Get().Node)}}
	for _, v := range voters {
		a.Voters = append(a.Voters, metadata.MetadataReplica(v))
	}
	return true, nil, j.becomeMember(ctx, cluster, a)
}

// becomeMember makes the node a member. It starts the host, waits until the metadata replica is on disk, and only then writes
// the cluster id to the identity file.
func (j *Joiner) becomeMember(ctx context.Context, cluster record.ClusterID, a *partition.Assignment) error {
	made := make(chan error, 1)
	a.Done = func(err error) { made <- err }
	if err := j.Node.StartHost(cluster); err != nil {
		return err
	}
	j.View.Host().Configure(a)
	select {
	case err := <-made:
		if err != nil {
			return fmt.Errorf("the metadata replica cannot be made: %w", err)
		}
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := j.Identity.Update(func(id *storage.Identity) { id.Cluster = cluster }); err != nil {
		return err
	}
	j.setState(gossip.StateMember, "member of cluster "+cluster.String(), "")
	j.Node.Wake()
	return nil
}
