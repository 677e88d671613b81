// Command kafka-go drives segmentio's kafka-go: Writer and Reader.
package main

import (
	"context"
	"crypto/tls"
	"errors"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/sasl"
	"github.com/segmentio/kafka-go/sasl/plain"
	"github.com/segmentio/kafka-go/sasl/scram"

	"edged/test/interop/driver"
)

var codecs = map[string]kafka.Compression{
	"gzip": kafka.Gzip, "snappy": kafka.Snappy, "lz4": kafka.Lz4, "zstd": kafka.Zstd,
}

func main() {
	driver.Main(driver.Client{
		Version: driver.ModuleVersion("kafka-go", "github.com/segmentio/kafka-go"),
		Produce: produce, Consume: consume,
	})
}

// login signs in as the environment says.
func login() (m sasl.Mechanism, encrypted *tls.Config, err error) {
	l := driver.LoginOf()
	if l.CA != "" {
		encrypted = l.TLS()
	}
	switch l.Mechanism {
	case "PLAIN":
		m = plain.Mechanism{Username: l.User, Password: l.Password}
	case "SCRAM-SHA-256":
		m, err = scram.Mechanism(scram.SHA256, l.User, l.Password)
	case "SCRAM-SHA-512":
		m, err = scram.Mechanism(scram.SHA512, l.User, l.Password)
	}
	return m, encrypted, err
}

// maxAttempts is the manual's advice. A Writer refreshes its metadata only by a timer of up to 6 s, and the first refresh
// fails if it goes to the dead node. The default of 10 attempts lasts 7.4 s, and 30 attempts last 27 s.
const maxAttempts = 30

// A Writer's default is acks=0, with which nothing is ever acknowledged; so every mode has acks=all.
func produce(to driver.Target, mode, codec string, lines <-chan driver.Line) error {
	m, encrypted, err := login()
	if err != nil {
		return err
	}
	w := &kafka.Writer{
		Transport: &kafka.Transport{SASL: m, TLS: encrypted},
		Addr:      kafka.TCP(to.Bootstrap...), Topic: to.Topic, Balancer: &kafka.Hash{},
		RequiredAcks: kafka.RequireAll, Compression: codecs[codec], MaxAttempts: maxAttempts,
	}
	for all := driver.Gather(lines); all != nil; all = driver.Gather(lines) {
		msgs := make([]kafka.Message, len(all))
		for i, l := range all {
			msgs[i] = kafka.Message{Key: []byte(l.Key), Value: []byte(l.Value)}
		}
		err := w.WriteMessages(context.Background(), msgs...)
		var each kafka.WriteErrors
		if !errors.As(err, &each) {
			each = make(kafka.WriteErrors, len(msgs))
			for i := range each {
				each[i] = err
			}
		}
		for i, l := range all {
			if each[i] != nil {
				driver.Fail(l.Value, each[i])
			} else {
				driver.Ack(l.Value, -1, -1)
			}
		}
	}
	return w.Close()
}

func consume(ctx context.Context, to driver.Target, group string) error {
	m, encrypted, err := login()
	if err != nil {
		return err
	}
	dialer := &kafka.Dialer{Timeout: kafka.DefaultDialer.Timeout, DualStack: true, SASLMechanism: m, TLS: encrypted}
	cfg := kafka.ReaderConfig{Dialer: dialer, Brokers: to.Bootstrap, Topic: to.Topic, StartOffset: kafka.FirstOffset}
	if group != driver.NoGroup {
		cfg.GroupID = group
	}
	r := kafka.NewReader(cfg)
	// ReadMessage commits first, and drops the record if the coordinator stores the commit but dies before it answers.
	for {
		m, err := r.FetchMessage(ctx)
		if err == nil {
			driver.Rec(int32(m.Partition), m.Offset, string(m.Value))
			if cfg.GroupID != "" {
				err = r.CommitMessages(context.WithoutCancel(ctx), m)
			}
		}
		switch {
		case ctx.Err() != nil:
			return r.Close()
		case err != nil:
			driver.Error(err)
		}
	}
}
