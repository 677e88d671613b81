//go:build linux

package interop

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/twmb/franz-go/pkg/kgo"
)

// edgedPeer starts nodes of a program whose topics are durable, or relaxed.
func edgedPeer(t *testing.T, program string, nodes int, durable bool) peerSystem {
	c := startNodes(t, nodes, func(_ int, n *node) { n.program = program })
	var pids []int
	s := peerSystem{name: "edged", spent: func() float64 { return cpuTime(pids).Seconds() }}
	var seeds []string
	for _, n := range c.nodes {
		seeds = append(seeds, n.addr.Kafka)
		pids = append(pids, n.addr.PID)
		s.dirs = append(s.dirs, n.dir)
	}
	settings := map[string]*string{}
	if !durable {
		relaxed := "relaxed"
		settings["durability"] = &relaxed
	}
	s.open = func(ctx context.Context, topic string, l peerLoad, acked func(error)) (p peerTopic, err error) {
		if _, err = c.adm.CreateTopic(ctx, int32(l.partitions), int16(nodes), settings, topic); err != nil {
			return p, err
		}
		options := []kgo.Opt{kgo.SeedBrokers(seeds...), kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxBufferedRecords(peerPending),
			kgo.ProducerBatchCompression(kgo.NoCompression())} // nats.go does not compress either
		if l.single || l.rate > 0 {
			options = append(options, kgo.ProducerLinger(0)) // else each record waits for others
		}
		cl, err := kgo.NewClient(options...)
		if err != nil {
			return p, err
		}
		p.close = func() { cl.Close(); _, _ = c.adm.DeleteTopic(context.WithoutCancel(ctx), topic) } // what is left goes with the nodes
		p.send = func(partition int, value []byte) error {
			cl.Produce(context.WithoutCancel(ctx), &kgo.Record{Partition: int32(partition), Value: value}, func(_ *kgo.Record, err error) { acked(err) })
			return nil
		}
		p.consume = func(ctx context.Context, each func([]byte)) error {
			reader, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.ConsumeTopics(topic))
			if err != nil {
				return err
			}
			defer reader.Close()
			for ctx.Err() == nil {
				reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { each(r.Value) })
			}
			return nil
		}
		return p, nil
	}
	return s
}

// natsServer builds NATS and returns its path.
func natsServer(t *testing.T) string {
	program := filepath.Join(t.TempDir(), "nats-server")
	if err := goBuild(".", "-o", program, "github.com/nats-io/nats-server/v2"); err != nil {
		t.Fatal(err)
	}
	return program
}

// natsPeer starts nodes that sync each message, or some time.
func natsPeer(t *testing.T, program string, nodes int, durable bool) peerSystem {
	var clients, routes []string
	for range nodes {
		clients, routes = append(clients, freePort(t, "127.0.0.1")), append(routes, freePort(t, "127.0.0.1"))
	}
	var pids []int
	s := peerSystem{name: "nats", spent: func() float64 { return cpuTime(pids).Seconds() }}
	for i := range nodes {
		folder := filepath.Join(scratch(t), fmt.Sprint("nats", i))
		if err := os.MkdirAll(folder, 0o755); err != nil {
			t.Fatal(err)
		}
		sync, cluster := "", ""
		if durable {
			sync = ", sync_interval: always"
		}
		if nodes > 1 {
			cluster = fmt.Sprintf("cluster { name: peers, listen: %s, routes: [nats://%s] }\n", routes[i], strings.Join(routes, ", nats://"))
		}
		settings := fmt.Sprintf("server_name: n%d\nlisten: %s\njetstream { store_dir: %q%s }\n%s", i, clients[i], folder, sync, cluster)
		file := filepath.Join(folder, "nats.conf")
		if err := os.WriteFile(file, []byte(settings), 0o644); err != nil {
			t.Fatal(err)
		}
		s.dirs = append(s.dirs, folder)
		pids = append(pids, listening(t, clients[i], program, "-c", file))
	}
	nc, err := nats.Connect("nats://" + strings.Join(clients, ",nats://"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	s.open = func(ctx context.Context, topic string, l peerLoad, acked func(error)) (peerTopic, error) {
		return openNATS(ctx, nc, topic, l, nodes, acked)
	}
	return s
}

// openNATS makes a stream for each partition.
func openNATS(ctx context.Context, nc *nats.Conn, topic string, l peerLoad, replicas int, acked func(error)) (p peerTopic, err error) {
	js, err := jetstream.New(nc, jetstream.WithPublishAsyncMaxPending(2*peerPending),
		jetstream.WithPublishAsyncAckHandler(func(jetstream.JetStream, *nats.Msg, *jetstream.PubAck) { acked(nil) }),
		jetstream.WithPublishAsyncErrHandler(func(_ jetstream.JetStream, _ *nats.Msg, err error) { acked(err) }))
	if err != nil {
		return p, err
	}
	subjects := make([]string, l.partitions)
	for i := range subjects {
		subjects[i] = fmt.Sprint(topic, "-", i)
		// Servers that have just begun take a moment to find each other.
		if err := await(waitTimeout, func() error {
			ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			_, err := js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{Name: subjects[i], Subjects: []string{subjects[i]}, Replicas: replicas})
			return err
		}); err != nil {
			return p, err
		}
	}
	p.close = func() {
		for _, s := range subjects {
			_ = js.DeleteStream(context.WithoutCancel(ctx), s) // what is left goes with the servers
		}
	}
	p.send = func(partition int, value []byte) error {
		_, err := js.PublishAsync(subjects[partition], value)
		return err
	}
	p.consume = func(ctx context.Context, each func([]byte)) error {
		for _, s := range slices.Backward(subjects) { // the first record of partition 0 shows that all are there
			reader, err := js.OrderedConsumer(ctx, s, jetstream.OrderedConsumerConfig{})
			if err != nil {
				return err
			}
			reading, err := reader.Consume(func(m jetstream.Msg) { each(m.Data()) })
			if err != nil {
				return err
			}
			defer reading.Stop()
		}
		<-ctx.Done()
		return nil
	}
	return p, nil
}
