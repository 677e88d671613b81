package node

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"edged/internal/feature"
	"edged/internal/keep"
	"edged/metadata"
	"edged/record"
)

// sentFor is how long retention relies on a checkpoint that it has read. A reset moves checkpoints back.
const sentFor = 3 * janitorEvery

// sentOffsets caches the checkpoints of bridges for retention, which must not wait for a coordinator. A checkpoint is read
// only while retention wants to delete behind it.
//
// Goroutine: one while checkpoints are wanted.
type sentOffsets struct {
	mu      sync.Mutex
	known   map[sentKey]sentOffset // those of the last sentFor
	wanted  map[sentKey]record.TopicPartition
	reading bool
}

// sentKey has the bridge's epoch, because a reset changes that, and the group, because a topic may be created again.
type sentKey struct {
	bridge string
	epoch  int64
	group  record.GroupID
}

type sentOffset struct {
	offset record.Offset
	at     time.Time
}

// bridgesReading returns the bridges that read a log topic, with their epochs. Those of this node's settings count
// before the metadata has them.
func (n *Node) bridgesReading(topic string) (epochs map[string]int64) {
	epochs = map[string]int64{}
	for _, b := range n.bridges.list() {
		if slices.Contains(b.setup.Topics, topic) {
			epochs[b.spec.Name] = 0
		}
	}
	for _, b := range n.view.Picture().Bridges() {
		if slices.Contains(bridgeTopics(b), topic) {
			epochs[b.Name] = b.Epoch
		}
	}
	return epochs
}

// bridgeTopics returns the log topics that a bridge reads on any node.
func bridgeTopics(b metadata.Bridge) (all []string) {
	for _, s := range b.Setups {
		all = append(all, s.Topics...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// sentByBridges returns the offset before which all bridges are known to be done with a partition.
func (n *Node) sentByBridges(t *metadata.Topic, number int) record.Offset {
	sent := record.Offset(math.MaxInt64)
	s := &n.bridges.sent
	for name, epoch := range n.bridgesReading(t.Name) {
		key := sentKey{name, epoch, t.Partitions[number].Group}
		s.mu.Lock()
		known := s.known[key]
		age := time.Since(known.at)
		if age > sentFor {
			known.offset = 0
		}
		if sent = min(sent, known.offset); age > janitorEvery/2 {
			if s.wanted == nil {
				s.wanted, s.known = map[sentKey]record.TopicPartition{}, map[sentKey]sentOffset{}
			}
			if s.wanted[key] = (record.TopicPartition{Topic: t.Name, Partition: int32(number)}); !s.reading && n.ctx.Err() == nil {
				s.reading = true
				n.wg.Go(n.readSentOffsets)
			}
		}
		s.mu.Unlock()
	}
	return sent
}

// readSentOffsets reads the wanted checkpoints. One that cannot be read holds its partition back.
func (n *Node) readSentOffsets() {
	s := &n.bridges.sent
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.known, func(_ sentKey, o sentOffset) bool { return time.Since(o.at) > sentFor })
	for len(s.wanted) > 0 {
		wanted := s.wanted
		s.wanted = map[sentKey]record.TopicPartition{}
		for key, tp := range wanted {
			s.mu.Unlock()
			ctx, cancel := context.WithTimeout(n.ctx, callTimeout)
			stored, err := n.bridgeCheckpoint(ctx, key.bridge, tp)
			cancel()
			s.mu.Lock()
			if at, ok := n.view.Picture().Group(key.group); err == nil && ok && at.Topic.Name == tp.Topic {
				if stored.Offset > s.known[key].offset {
					n.janitor.wake()
				}
				s.known[key] = sentOffset{max(stored.Offset, 0), time.Now()}
			}
		}
	}
	s.reading = false
}

// keepsForBridges reports whether a size limit waits for the bridges too. Nodes give a mapped topic its limit on their own,
// so until bridges have queues that limit costs no unsent message, unless the operator has set upstream.full.
func (n *Node) keepsForBridges(t *metadata.Topic) bool {
	if t.Settings[metadata.UpstreamFull] != "" || n.view.Picture().Enabled(feature.MQTTQueues) {
		return t.Configs.UpstreamKeeps
	}
	return (t.Configs.RetentionBytes != metadata.Unlimited || keep.Automatic(t.Settings) > 0) && retentionDeps{n}.Mapped(t.Name)
}
