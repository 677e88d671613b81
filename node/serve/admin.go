package serve

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"edged/internal/progress"
	"edged/internal/rights/resource"
	"edged/node/cluster"
	"edged/node/metadata"
	"edged/record"
	"edged/transport/rpc"
	"edged/transport/wire"
)

// joinWaitTimeout is how long topic creation waits for nodes that are about to join.
const joinWaitTimeout = 3 * time.Second

// CreateTopic creates a topic, from any node. It returns when this node's copy of the metadata has the topic and every
// partition has a leader, or when the request times out.
func (b Native) CreateTopic(ctx context.Context, req wire.CreateTopicRequest) (wire.CreateTopicResponse, error) {
	srv := b.srv
	if err := srv.Node.Ready(); err != nil {
		return wire.CreateTopicResponse{}, err
	}
	cmd := &metadata.CreateTopic{
		Name: req.Name, ID: record.NewTopicID(), Partitions: max(req.Partitions, 1), Replication: req.Replication,
		Configs: srv.createdSettings(req.Name, req.Configs), Created: srv.Wall().UnixMilli(),
	}
	if req.Partitions < 0 {
		return wire.CreateTopicResponse{}, fmt.Errorf("%d partitions: %w", req.Partitions, record.ErrInvalidRequest)
	}
	if err := errors.Join(metadata.ValidTopicName(req.Name), checkNotInternal(req.Name), checkStateCreate(cmd)); err != nil {
		return wire.CreateTopicResponse{}, err
	}
	configs, err := metadata.ParseConfigs(req.Configs)
	if err != nil {
		return wire.CreateTopicResponse{}, err
	}
	rf := req.Replication
	if rf == metadata.AutoReplication {
		rf = configs.Replication
	}
	if err := srv.assignReplicas(ctx, cmd, rf); err != nil {
		return wire.CreateTopicResponse{}, err
	}
	if err := checkHonored(nil, cmd.Configs, len(cmd.Assignments[0])); err != nil {
		return wire.CreateTopicResponse{}, err
	}
	t, err := srv.makeTopic(ctx, cmd)
	if err != nil {
		return wire.CreateTopicResponse{}, err
	}
	return wire.CreateTopicResponse{Name: t.Name, ID: t.ID.String(), Partitions: int32(len(t.Partitions)), Replication: int16(len(t.Partitions[0].Replicas))}, nil
}

// assignReplicas chooses the nodes of a new topic with rf replicas, which may be metadata.AutoReplication.
func (srv *Server) assignReplicas(ctx context.Context, cmd *metadata.CreateTopic, rf int16) (err error) {
	srv.awaitNodes(ctx, int(rf))
	cmd.Assignments, err = srv.assignAvoidingFull(srv.View.Picture(), cmd.Partitions, rf)
	return err
}

// assignAvoidingFull calls metadata.Place with the connected nodes. It skips nodes with a full disk if that costs no
// replica.
func (srv *Server) assignAvoidingFull(p *metadata.Picture, partitions int32, rf int16) ([][]record.NodeID, error) {
	up := srv.View.Up()
	placed, err := metadata.Place(p, up, partitions, rf)
	if err != nil {
		return placed, err
	}
	roomy := maps.Clone(up)
	maps.DeleteFunc(roomy, func(id record.NodeID, _ bool) bool { return srv.Node.Full(id) })
	if len(roomy) < len(up) {
		if better, err := metadata.Place(p, roomy, partitions, int16(len(placed[0]))); err == nil {
			return better, nil
		}
	}
	return placed, nil
}

// makeTopic proposes a topic and waits until clients can use it.
func (srv *Server) makeTopic(ctx context.Context, cmd *metadata.CreateTopic) (*metadata.Topic, error) {
	if _, err := srv.Node.Propose(ctx, cmd); err != nil {
		return nil, err
	}
	err := srv.View.Await(ctx, func(p *metadata.Picture) bool { return p.TopicByID(cmd.ID) != nil })
	if err != nil {
		return nil, err
	}
	return srv.awaitUsable(ctx, cmd)
}

// awaitUsable waits for the leaders of a topic that this node's copy of the metadata has just got.
func (srv *Server) awaitUsable(ctx context.Context, cmd *metadata.CreateTopic) (*metadata.Topic, error) {
	srv.awaitLeaders(ctx, cmd.ID)
	return srv.createdTopic(cmd)
}

// createdTopic returns the topic that cmd has added to this node's copy of the metadata.
func (srv *Server) createdTopic(cmd *metadata.CreateTopic) (*metadata.Topic, error) {
	t := srv.View.Picture().TopicByID(cmd.ID)
	if t == nil {
		return nil, fmt.Errorf("topic %q was deleted meanwhile: %w", cmd.Name, record.ErrUnknownTopic)
	}
	return t, nil
}

// awaitNodes waits a moment for nodes that gossip knows and the metadata does not: they are about to join, and a topic
// should be spread over them.
func (srv *Server) awaitNodes(ctx context.Context, rf int) {
	ctx, cancel := context.WithTimeout(ctx, joinWaitTimeout)
	defer cancel()
	want := rf
	if want == metadata.AutoReplication {
		want = metadata.AutoReplicas(1 << 10)
	}
	for {
		coming := srv.View.Heard()
		ready, witnesses := 0, 0
		up := srv.View.Up()
		for _, node := range srv.View.Picture().NodesSorted() {
			if up[node.ID] && node.Witness {
				witnesses++
			} else if up[node.ID] {
				ready++
			}
		}
		if ready >= want || ready >= max(coming-witnesses, srv.Settings.BootstrapExpect) || !srv.View.MayElect(record.MetadataGroup) {
			return
		}
		if !progress.Sleep(ctx, 20*time.Millisecond) {
			return
		}
	}
}

// awaitLeaders waits until every partition of a topic has a leader, so that the creator can use it at once. The topic
// is created even if that takes too long.
func (srv *Server) awaitLeaders(ctx context.Context, id record.TopicID) {
	ctx, cancel := context.WithTimeout(ctx, joinWaitTimeout)
	defer cancel()
	_ = srv.View.Await(ctx, func(p *metadata.Picture) bool {
		t := p.TopicByID(id)
		if t == nil {
			return true
		}
		for _, part := range t.Partitions {
			if leader, _ := srv.View.Leader(part.Group); leader == record.NoNode {
				return false
			}
		}
		return true
	})
}

// DeleteTopic deletes a topic. Each node deletes the data when its copy of the metadata says so.
func (b Native) DeleteTopic(ctx context.Context, req wire.DeleteTopicRequest) error {
	if err := b.srv.Node.Ready(); err != nil {
		return err
	}
	t := b.srv.View.Picture().Topic(req.Name)
	if t == nil {
		return b.srv.View.UnknownTopic(req.Name)
	}
	if resource.IsMQTTState(t.Name) { // without a leader the topic may be lost, and deleting it is the repair
		if leader, _ := b.srv.View.Leader(t.Partitions[0].Group); leader != record.NoNode {
			return stateTopicError(t.Name, "delete it while it has a leader")
		}
	}
	if err := b.srv.deleteTopic(ctx, t); err != nil && !errors.Is(err, record.ErrUnknownTopic) {
		return err
	}
	return b.srv.View.Await(ctx, func(p *metadata.Picture) bool { return p.TopicByID(t.ID) == nil })
}

// AlterTopic changes settings or adds partitions.
func (b Native) AlterTopic(ctx context.Context, req wire.AlterTopicRequest) error {
	srv := b.srv
	if err := srv.Node.Ready(); err != nil {
		return err
	}
	p := srv.View.Picture()
	t := p.Topic(req.Name)
	if t == nil {
		return srv.View.UnknownTopic(req.Name)
	}
	for _, name := range req.Unset {
		if !metadata.IsSetting(name) {
			return fmt.Errorf("%w: %.80q is not a setting", record.ErrInvalidConfig, name)
		}
	}
	cmd := &metadata.AlterTopic{Name: t.Name, ID: t.ID, Set: req.Set, Unset: req.Unset, Partitions: req.Partitions}
	srv.completeAlter(t, cmd)
	if err := guardStateAlter(t, cmd); err != nil {
		return err
	}
	if err := checkHonored(t.Settings, cmd.Set, len(t.Partitions[0].Replicas)); err != nil {
		return err
	}
	if add := req.Partitions - int32(len(t.Partitions)); req.Partitions > 0 && add > 0 {
		var err error
		if cmd.Assignments, err = srv.assignAvoidingFull(p, add, t.Configs.Replication); err != nil {
			return err
		}
	}
	if _, err := srv.Node.Propose(ctx, cmd); err != nil {
		return err
	}
	return srv.View.Await(ctx, func(now *metadata.Picture) bool {
		return now.TopicByID(t.ID) != t || now == p && cmd.Assignments == nil
	})
}

// transferAnywhere moves the leadership of a partition. It asks the leader, on whichever node it is.
func (srv *Server) transferAnywhere(ctx context.Context, req wire.TransferLeaderRequest) (Transferred, error) {
	at, _, err := srv.View.Locate(req.Topic, req.Partition)
	if err != nil {
		return Transferred{}, err
	}
	if req.To != record.NoNode && srv.View.Picture().Node(req.To) == nil {
		return Transferred{}, fmt.Errorf("node %d: %w", req.To, record.ErrUnknownNode)
	}
	leader, _ := srv.View.Leader(at.Partition.Group)
	call := Transfer{Topic: req.Topic, Partition: req.Partition, To: req.To}
	switch leader {
	case record.NoNode:
		return Transferred{}, srv.View.NoLeader(at.Partition.Group)
	case srv.View.Self():
		return srv.Transfer(ctx, call)
	}
	return callTransfer.Send(ctx, srv.Peers, leader, call)
}

// Transfer is a request between nodes to transfer the leadership of a partition. To may be NoNode for any replica.
type Transfer struct {
	Topic     string
	Partition int32
	To        record.NodeID
}

// Transferred is the answer: the new leader.
type Transferred struct {
	Leader record.NodeID
	Epoch  record.Epoch
}

// campaignWithin is how long the target of a transfer may stay silent. The target first syncs its own vote, perhaps
// behind another sync, and a disk counts as stalled after 3 s.
const campaignWithin = 6 * time.Second

// Transfer hands over a partition that this node leads, and waits for the next leader.
func (srv *Server) Transfer(ctx context.Context, call Transfer) (Transferred, error) {
	at, part, err := srv.View.Locate(call.Topic, call.Partition)
	if err != nil {
		return Transferred{}, err
	}
	if part == nil {
		return Transferred{}, srv.View.NoLeader(at.Partition.Group)
	}
	began := part.View().Epoch
	started := make(chan error, 1)
	srv.View.Host().Transfer(at.Partition.Group, call.To, func(err error) { started <- err })
	if err := <-started; err != nil {
		return Transferred{}, srv.View.Redirect(err, at.Partition.Group)
	}
	// The election takes as long as the syncs of its voters. A client would answer a timeout with another transfer.
	campaignDue := time.Now().Add(campaignWithin)
	ctx, cancel := rpc.While(ctx, func() bool {
		return time.Now().Before(campaignDue) || part.View().Leader == record.NoNode
	})
	defer cancel()
	for {
		changed := part.Changed()
		if v := part.View(); v.Leader != record.NoNode && (v.Epoch > began || call.To == v.Leader) {
			return Transferred{Leader: v.Leader, Epoch: v.Epoch}, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return Transferred{}, fmt.Errorf("the target did not take over: %w", record.ErrTimeout)
		}
	}
}

// LeaderChanges returns all leader changes that this node remembers of the requested partitions, newest first.
func (b Native) LeaderChanges(req wire.LeaderHistoryRequest) ([]wire.LeaderChange, error) {
	p := b.srv.View.Picture()
	if req.Topic != "" && p.Topic(req.Topic) == nil {
		return nil, b.srv.View.UnknownTopic(req.Topic)
	}
	if req.Topic != "" && int(req.Partition) >= len(p.Topic(req.Topic).Partitions) {
		return nil, fmt.Errorf("%s/%d: %w", req.Topic, req.Partition, record.ErrUnknownPartition)
	}
	changes := cluster.WithoutRepeats(b.srv.View.LeaderChanges(func(g record.GroupID) bool {
		at, ok := p.Group(g)
		return ok && (req.Topic == "" || at.Topic.Name == req.Topic) && (req.Partition < 0 || at.Number == req.Partition)
	}))
	out := make([]wire.LeaderChange, 0, len(changes))
	for _, c := range changes {
		at, _ := p.Group(c.Group)
		out = append(out, wire.LeaderChange{
			Topic: at.Topic.Name, Partition: at.Number, Epoch: c.Epoch, Leader: c.Leader, At: c.At, Reason: c.Reason,
			SilentMs: c.Silence.Milliseconds(), Handover: c.Handover, Voted: c.Voted,
		})
	}
	return out, nil
}
