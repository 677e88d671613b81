package node

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"edged/internal/progress"
	"edged/internal/proxy"
	"edged/metadata"
	"edged/node/board"
	"edged/node/serve"
	"edged/partition"
	"edged/record"
	"edged/transport/wire"
	"edged/upstream"
)

// openUpstream makes what forwards topics to another cluster, if there is one.
func (n *Node) openUpstream() error {
	if n.cfg.Upstream == "" {
		return nil
	}
	keys, err := n.cfg.UpstreamKeys()
	if err != nil {
		return fmt.Errorf("upstream-ca %w", err)
	}
	via, err := proxy.Parse(n.cfg.UpstreamProxy)
	if err != nil {
		return fmt.Errorf("upstream-proxy %w", err)
	}
	n.ports.upstream = upstream.New(upstream.Config{
		Proxy: via, ReloadTLS: n.cfg.UpstreamKeys, Mechanism: n.cfg.UpstreamMechanism,
		OAuth: upstream.OAuth{URL: n.cfg.UpstreamOAuthURL, Scope: n.cfg.UpstreamOAuthScope, Extensions: n.cfg.UpstreamExtensions()},
		Files: []string{n.cfg.UpstreamPasswordFile, n.cfg.UpstreamCA, n.cfg.UpstreamCert, n.cfg.UpstreamKey},
		Site:  localLog{n}, Brokers: n.cfg.UpstreamBrokers(), Dial: n.opts.Dial,
		TLS: keys, User: n.cfg.UpstreamUser, Password: n.cfg.UpstreamPassword, Rate: n.cfg.UpstreamBytes(),
		Codec: record.CodecNamed(n.cfg.UpstreamCompression), Every: n.cfg.UpstreamPause(), SiteName: n.cfg.UpstreamSite,
		Closed: n.cfg.UpstreamTimes().Until, Batches: int(n.memory.shared / (4 * mib)), Logger: n.log, Progress: n.progress,
		Grow:     n.growTopic,
		SetAside: n.setAside,
		Tell: func(text string, ok bool) {
			if ok {
				n.infoEvent(board.EventUpstream, text)
			} else {
				n.warnEvent(board.EventUpstream, text)
			}
		},
	})
	return nil
}

// upstreamTarget returns where the records of a topic go or come from, without a topic if neither.
func upstreamTarget(t *metadata.Topic) upstream.Target {
	if serve.ConfigsInForce(t).UpstreamFrom != "" {
		return upstream.Target{Topic: t.Configs.UpstreamFrom, Down: true}
	}
	return upstream.Target{Topic: t.Configs.Upstream, LiveFirst: t.Configs.UpstreamLiveFirst, ByKey: t.Configs.UpstreamByKey}
}

// probeUpstream tries the brokers of the upstream cluster, and checks that the topics exist there.
func (n *Node) probeUpstream(ctx context.Context) (out []wire.Reach) {
	if n.ports.upstream == nil {
		return nil
	}
	targets := map[upstream.Target]int{}
	for _, t := range n.view.Picture().Topics() {
		if to := upstreamTarget(t); to.Topic != "" {
			targets[to] = max(targets[to], len(t.Partitions))
		}
	}
	for _, c := range n.ports.upstream.Check(ctx, targets) {
		out = append(out, wire.Reach{Node: n.ident.Get().Node, Protocol: protocolUpstream, Addr: c.What,
			Up: c.Problem == "", RTTMicros: c.Took.Microseconds(), Problem: c.Problem})
	}
	return out
}

// ledUpstream returns the partitions that this node leads, of topics that go upstream or come from there. Paused
// ones are included only if this node has an upstream cluster.
func (n *Node) ledUpstream(p *metadata.Picture) map[record.TopicPartition]upstream.Target {
	targets := map[record.TopicPartition]upstream.Target{}
	for _, t := range p.Topics() {
		target := upstreamTarget(t)
		if target.Topic == "" || t.Configs.UpstreamPaused && n.ports.upstream == nil {
			continue
		}
		target.LocalID, target.Paused = t.ID, t.Configs.UpstreamPaused
		for i, part := range t.Partitions {
			if here := n.view.Host().Lookup(part.Group); here != nil && here.View().Role == partition.RoleLeader {
				targets[record.TopicPartition{Topic: t.Name, Partition: int32(i)}] = target
			}
		}
	}
	return targets
}

// forwardLed forwards the partitions of ledUpstream.
func (r *reconciler) forwardLed(p *metadata.Picture) {
	n := r.n
	targets := n.ledUpstream(p)
	if n.ports.upstream != nil {
		n.ports.upstream.Forward(targets)
		return
	}
	var blocked []progress.Blocked
	if len(targets) > 0 {
		const advice = "set upstream to the brokers of the other cluster"
		blocked = append(blocked, progress.Blocked{Task: "forwarding", Err: errNoUpstream, Advice: advice})
		if !r.noUpstreamReported {
			r.noUpstreamReported = true
			n.warnEvent(board.EventUpstream, errNoUpstream.Error()+": "+advice)
		}
	}
	n.progress.Set(progress.Upstream, blocked)
}

var errNoUpstream = errors.New("this node leads partitions that should go upstream or come from there, and does not know where that is")

// arrivedUpstream returns the offset up to which a partition may be deleted by age: what has not left stays.
func (n *Node) arrivedUpstream(t *metadata.Topic, number int) record.Offset {
	switch {
	case t.Configs.Upstream == "":
		return math.MaxInt64
	case n.ports.upstream == nil:
		return 0
	}
	return n.ports.upstream.Arrived(record.TopicPartition{Topic: t.Name, Partition: int32(number)})
}

// checkpointTimeout bounds a checkpoint of upstream, so that its worker can report a coordinator that does not answer.
const checkpointTimeout = 20 * time.Second

// localLog implements upstream.Site: the partitions of this cluster, as the forwarder uses them.
type localLog struct{ n *Node }

func (s localLog) Await(ctx context.Context, tp record.TopicPartition, at record.Offset) error {
	_, part, err := s.n.view.Locate(tp.Topic, tp.Partition)
	if err != nil || part == nil {
		return err
	}
	return serve.AwaitCommitted(ctx, part, at)
}

func (s localLog) Read(ctx context.Context, tp record.TopicPartition, from record.Offset, maxBytes int32) (upstream.Log, error) {
	r := s.n.Broker().Fetch(ctx, wire.FetchRequest{Topic: tp.Topic, Partition: tp.Partition, Epoch: record.NoEpoch,
		Offset: from, MaxBytes: maxBytes})
	log := upstream.Log{Batches: r.Batches, Start: r.LogStart, End: r.HighWatermark}
	if t := s.n.view.Picture().Topic(tp.Topic); t != nil {
		log.TopicID = t.ID
	}
	return log, r.Err
}

func (s localLog) Write(ctx context.Context, tp record.TopicPartition, batch record.Batch, timeout time.Duration) (record.Offset, error) {
	return s.n.ports.router.Write(ctx, tp, batch, timeout)
}

func (s localLog) NewProducer(ctx context.Context) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, checkpointTimeout)
	defer cancel()
	id, _, err := s.n.Broker().ProducerID(ctx)
	return id, err
}

func (s localLog) Swap(ctx context.Context, tp record.TopicPartition, was, now upstream.Kept) (upstream.Kept, error) {
	ctx, cancel := context.WithTimeout(ctx, checkpointTimeout)
	defer cancel()
	stored, err := s.n.serve.SwapForwarded(ctx,
		serve.ForwardedSwap{Topic: tp.Topic, Partition: tp.Partition, Was: serve.Forwarded(was), Now: serve.Forwarded(now)})
	return upstream.Kept(stored), err
}
