package router

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"time"

	"golang.org/x/sync/semaphore"

	"edged/client"
	"edged/internal/progress"
	"edged/node/router/logs"
	"edged/record"
	"edged/transport/wire"
)

// Config says how a node reaches its cluster.
type Config struct {
	// Self is the node's own native address. Serve serves a connection to it, in memory.
	Self  string
	Serve func(net.Conn)
	// HasAddr, if set, reports whether a native address is the node's at this moment. Self may then be any name.
	HasAddr func(addr string) bool
	// Append appends a batch to a partition that the node itself leads; see wire.Broker.Produce.
	Append func(wire.ProduceRequest, func(wire.ProduceResponse))
	// Fetch reads from such a partition; see wire.Broker.Fetch.
	Fetch func(context.Context, wire.FetchRequest) wire.FetchResponse
	// Leader returns the leader of a partition, its address and the epoch. Without a leader it waits, but no longer
	// than an election takes. nil: the replicas are asked.
	Leader func(context.Context, record.TopicPartition) (record.NodeID, string, record.Epoch)
	// Topic returns the id and the partition count of a topic from the node's copy of the metadata. nil: the cluster is asked.
	Topic func(name string) (id string, partitions int32, err error)
	// Until, if set, returns a context that ends when the node is cut off from a partition. It must not block.
	Until func(record.TopicPartition) context.Context
	// Check, if set, returns why the settings of a topic refuse a batch.
	Check func(topic string, batch record.Batch) error
	// Dial connects with another node.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Reads bounds the reads from other nodes that wait at one time. Each may bring a batch, so it
	// also bounds their memory. 0: 16.
	Reads  int
	Logger *slog.Logger
	// Progress gets the reports of the loops that use the Cluster. It may be nil.
	Progress *progress.Monitor
}

// Cluster appends to, reads from and asks about any partition. Consumer groups, offsets and topics are
// those of the embedded Client. It is safe for concurrent use.
//
// Goroutines: those of the Client, and one that serves the connection in memory.
type Cluster struct {
	*client.Client
	// Progress is that of the Config.
	Progress *progress.Monitor

	writer *logs.Writer
	reads  *semaphore.Weighted
	cfg    Config
}

// New makes a Cluster. It asks nothing until it is used.
func New(cfg Config) (*Cluster, error) {
	if cfg.Reads <= 0 {
		cfg.Reads = 16
	}
	c, err := client.New(client.Config{
		Nodes: []string{cfg.Self}, Name: "another node", Logger: cfg.Logger, Dial: cfg.dial,
		Local: &client.LocalNode{
			Addr: cfg.Self, HasAddr: cfg.HasAddr,
			Append: cfg.Append, Fetch: cfg.Fetch, Leader: cfg.Leader, Check: cfg.Check,
		},
	})
	if err != nil {
		return nil, err
	}
	return &Cluster{
		Client: c, Progress: cfg.Progress, cfg: cfg,
		writer: logs.NewWriter(c, cfg.Progress),
		reads:  semaphore.NewWeighted(int64(cfg.Reads)),
	}, nil
}

// dial connects to the local node in memory, and to any other by Config.Dial.
func (cfg *Config) dial(ctx context.Context, addr string) (net.Conn, error) {
	if addr != cfg.Self {
		return cfg.Dial(ctx, addr)
	}
	clientEnd, serverEnd := net.Pipe()
	go cfg.Serve(serverEnd) // it ends with the connection, which the client closes
	return clientEnd, nil
}

// Until returns a context that ends when the node is cut off from a partition. A request whose client can try another
// node should end with that context. Its cause is an error for the client.
func (c *Cluster) Until(tp record.TopicPartition) context.Context {
	if c.cfg.Until == nil {
		return context.Background()
	}
	return c.cfg.Until(tp)
}

// KnownPartitions returns how many partitions a topic has in the node's copy of the metadata, or 0.
func (c *Cluster) KnownPartitions(topic string) int32 {
	if c.cfg.Topic == nil {
		return 0
	}
	_, partitions, _ := c.cfg.Topic(topic) // After an error the count is 0.
	return partitions
}

// Append sends a batch to the leader of its partition; see [client.Producer.Forward]. A batch without a TopicID goes to
// the topic that has the name in the node's metadata.
func (c *Cluster) Append(f client.Forward) { c.writer.Append(c.withTopicID(f)) }

func (c *Cluster) withTopicID(f client.Forward) client.Forward {
	if f.TopicID == "" && c.cfg.Topic != nil {
		if id, _, err := c.cfg.Topic(f.Topic); err == nil {
			f.TopicID = id
		}
	}
	return f
}

// Write sends a batch to the leader of its partition, waits until a majority has it, and returns its offset.
func (c *Cluster) Write(
	ctx context.Context, tp record.TopicPartition, batch record.Batch, timeout time.Duration,
) (record.Offset, error) {
	return c.writer.Write(ctx, c.withTopicID(client.Forward{Topic: tp.Topic, Partition: tp.Partition, Batch: batch, Timeout: timeout}))
}

// Read waits up to wait for records from an offset on, and returns whole batches: the first whatever its
// size, then as many as fit in maxBytes. An offset that the log does not have is record.ErrOffsetOutOfRange,
// with the log's bounds in the answer. It returns record.ErrBusy while too many others read.
func (c *Cluster) Read(
	ctx context.Context, tp record.TopicPartition, from record.Offset, maxBytes int32, wait time.Duration,
) (wire.FetchResponse, error) {
	return c.Poll(ctx, wire.FetchRequest{Topic: tp.Topic, Partition: tp.Partition, Offset: from, MaxBytes: maxBytes,
		MaxWaitMs: int32(wait.Milliseconds()), TrueTime: true})
}

// Poll is Read with all options of client.Client.FetchWith.
func (c *Cluster) Poll(ctx context.Context, req wire.FetchRequest) (wire.FetchResponse, error) {
	if !c.reads.TryAcquire(1) {
		return wire.FetchResponse{}, fmt.Errorf("%w: too many clients read partitions that have no replica on this node", record.ErrBusy)
	}
	defer c.reads.Release(1)
	return c.FetchWith(ctx, req)
}
