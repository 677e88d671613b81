package wiring

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"edged/internal/system/reread"
	"edged/node/metadata"
	"edged/record"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

// asideSite is a single node whose topic mqtt has large messages in data files, which its card may fail to read.
type asideSite struct {
	*testNode
	t      *testing.T
	fails  atomic.Bool
	values [][]byte
}

// configure gives the node its card.
func (s *asideSite) configure(_ *Config, o *Options) {
	o.FS = errorfs.Wrap(virtualDisk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileReadAt && strings.HasSuffix(op.Path, ".data") && s.fails.Load() {
			return syscall.EIO
		}
		return nil
	}))
}

func startAsideSite(t *testing.T, change ...func(*Config, *Options)) *asideSite {
	s := &asideSite{t: t}
	s.testNode = startClusterWith(t, 1, func(c *Config, o *Options) {
		for _, apply := range change {
			apply(c, o)
		}
		s.configure(c, o)
	})[0]
	publishNumbers(t, s.testNode, "other", false, 0, 1)
	return s
}

func (s *asideSite) group() record.GroupID { return s.view.Picture().Topic("mqtt").Partitions[0].Group }

// writeAndSetAside writes the messages, and fails their reads until they are set aside.
func (s *asideSite) writeAndSetAside() {
	const count, size = 12, 100_000
	random := rand.NewChaCha8([32]byte{1})
	origin := []record.Header{{Key: mqtt.OriginHeader, Value: []byte("qos=1 client=a")}}
	for range count {
		value := make([]byte, size)
		_, _ = random.Read(value)
		s.values = append(s.values, value)
		b := record.NewBuilder(record.None, 2*size)
		b.Append(time.Now().UnixMilli(), []byte("plant/a"), value, origin)
		_, err := s.ports.router.Write(within(s.t), record.TopicPartition{Topic: "mqtt"}, b.Build(), time.Minute)
		noErrors(s.t, err)
	}
	publishNumbers(s.t, s.testNode, "other", false, 1, 2)
	<-time.After(time.Second) // MQTT has seen the messages.
	s.fails.Store(true)
	if _, _, err := s.store.ReadFrom(s.group(), 1, count, 1, nil); err == nil {
		s.t.Fatal("no read has failed")
	}
	<-time.After(reread.Timeout)
	await(s.t, "the records are set aside", func() bool { return len(s.store.Unreadable(s.group())) > 0 })
}

// recoverLater gives readers time to pass the records, and then has the card read them again.
func (s *asideSite) recoverLater() {
	<-time.After(reread.Timeout)
	s.fails.Store(false)
	<-time.After(5 * time.Minute) // This is the longest pause between two tries.
	await(s.t, "the records are back", func() bool { return len(s.store.Unreadable(s.group())) == 0 })
}

func TestSetAside_aNewReplicaWaitsForTheRecords(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		s := startAsideSite(t)
		s.writeAndSetAside()
		var joined []*testNode
		for range 2 {
			joined = append(joined, startNodeWith(t, t.TempDir(), smallTables, 0, s.Addrs().Gossip))
		}
		<-time.After(time.Minute)
		s.recoverLater()
		for _, n := range joined {
			await(t, "the new replica has all records", func() bool {
				out, _, _ := n.store.ReadFrom(s.group(), 0, record.Offset(len(s.values)+1), 1<<30, nil)
				isMissing := func(value []byte) bool { return !bytes.Contains(out, value[:100]) }
				return !slices.ContainsFunc(s.values, isMissing)
			})
		}
	})
}

// A bad sector never reads again, and must not keep all later records from the cloud.
func TestSetAside_upstreamGoesOnBehindTheRecords(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		far := startCluster(t, 1)[0]
		_, err := far.Broker().CreateTopic(t.Context(), wire.CreateTopicRequest{Name: "far", Partitions: 1})
		noErrors(t, err)
		s := startAsideSite(t, func(c *Config, _ *Options) { c.Upstream = far.Addrs().Kafka })
		s.writeAndSetAside()
		publishNumbers(t, s.testNode, "later", false, 0, 1)
		alterTopic(t, s.testNode, "mqtt", map[string]string{metadata.UpstreamKey: "far"})
		<-time.After(10 * time.Minute)
		hasArrived := false
		for _, r := range readAll(t, far, "far") {
			hasArrived = hasArrived || string(r.Key) == "later"
		}
		if !hasArrived {
			t.Error("the later record has not arrived")
		}
	})
}
