// Command kgo drives franz-go's client.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"edged/test/interop/driver"
)

var codecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

func main() {
	driver.Main(driver.Client{
		Version: driver.ModuleVersion("franz-go", "github.com/twmb/franz-go"),
		Produce: produce, Consume: consume,
	})
}

// login signs in as the environment says.
func login() (opts []kgo.Opt) {
	l := driver.LoginOf()
	if l.User != "" {
		auth := scram.Auth{User: l.User, Pass: l.Password}
		mechanism := auth.AsSha512Mechanism()
		switch l.Mechanism {
		case "SCRAM-SHA-256":
			mechanism = auth.AsSha256Mechanism()
		case "PLAIN":
			mechanism = plain.Auth{User: l.User, Pass: l.Password}.AsMechanism()
		}
		opts = append(opts, kgo.SASL(mechanism))
	}
	if l.CA != "" {
		opts = append(opts, kgo.DialTLSConfig(l.TLS()))
	}
	return opts
}

func produce(to driver.Target, mode, codec string, lines <-chan driver.Line) error {
	opts := append(login(), kgo.SeedBrokers(to.Bootstrap...), kgo.DefaultProduceTopic(to.Topic))
	if codec != "default" {
		opts = append(opts, kgo.ProducerBatchCompression(codecs[codec]))
	}
	if mode == driver.All {
		opts = append(opts, kgo.DisableIdempotentWrite())
	}
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx := context.Background()
	for l := range lines {
		cl.Produce(ctx, &kgo.Record{Key: []byte(l.Key), Value: []byte(l.Value)}, func(r *kgo.Record, err error) {
			if err != nil {
				driver.Fail(string(r.Value), err)
				return
			}
			driver.Ack(string(r.Value), r.Partition, r.Offset)
		})
	}
	return cl.Flush(ctx)
}

// membership joins a group as the environment says.
func membership(topic string) (opts []kgo.Opt) {
	switch os.Getenv("GROUP_PROTOCOL") {
	case "":
		return nil
	case "consumer":
		opts = append(opts, kgo.ServerSideBalancer())
	}
	if os.Getenv("GROUP_ASSIGNOR") == "range" {
		opts = append(opts, kgo.Balancers(kgo.RangeBalancer()))
	}
	if id := os.Getenv("GROUP_INSTANCE"); id != "" {
		opts = append(opts, kgo.InstanceID(id))
	}
	if strings.HasPrefix(topic, "^") {
		opts = append(opts, kgo.ConsumeRegex())
	}
	return append(opts,
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, p map[string][]int32) { driver.Owns("gets", p) }),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, p map[string][]int32) { driver.Owns("gives", p) }),
		kgo.OnPartitionsRevoked(func(ctx context.Context, cl *kgo.Client, p map[string][]int32) {
			if err := cl.CommitUncommittedOffsets(ctx); err != nil { // this callback replaces the one that commits
				driver.Error(err)
			}
			driver.Owns("gives", p)
		}))
}

func consume(ctx context.Context, to driver.Target, group string) error {
	opts := append(login(), kgo.SeedBrokers(to.Bootstrap...), kgo.ConsumeTopics(to.Topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if group != driver.NoGroup {
		opts = append(append(opts, kgo.ConsumerGroup(group)), membership(to.Topic)...)
	}
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		return err
	}
	defer cl.Close() // commits what was polled and leaves
	for {
		fetches := cl.PollFetches(ctx)
		for _, e := range fetches.Errors() {
			if !errors.Is(e.Err, context.Canceled) {
				driver.Error(fmt.Errorf("%s/%d: %w", e.Topic, e.Partition, e.Err))
			}
		}
		fetches.EachRecord(func(r *kgo.Record) { driver.Rec(r.Partition, r.Offset, string(r.Value)) })
		if ctx.Err() == nil {
			continue
		}
		if group == driver.NoGroup {
			return nil
		}
		return cl.CommitUncommittedOffsets(context.WithoutCancel(ctx))
	}
}
