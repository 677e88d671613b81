//go:build linux

package site

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// This file has the site's Kafka and MQTT clients.

const (
	owner = "ann"
	// password is that of every user.
	password = "correct horse"
)

// withKafka calls use with a new client of the owner, whose seeds are alive.
func (s *site) withKafka(use func(context.Context, *kgo.Client) error, options ...kgo.Opt) error {
	var seeds []string
	for _, m := range s.serving() {
		seeds = append(seeds, m.addr.Kafka)
	}
	if s.nextClientUsesAddress() {
		seeds = []string{s.first().atSharedAddress().addr.Kafka}
	}
	return withKafkaAt(seeds, use, options...)
}

func newKafkaClient(seeds []string, options ...kgo.Opt) (*kgo.Client, error) {
	signIn := scram.Auth{User: owner, Pass: password}.AsSha256Mechanism()
	options = append(options, kgo.SeedBrokers(seeds...), kgo.SASL(signIn),
		kgo.MetadataMinAge(pollEvery), kgo.ProducerLinger(0), kgo.UnknownTopicRetries(-1),
		kgo.RetryTimeout(waitTimeout),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DisableClientMetrics())
	return kgo.NewClient(options...)
}

func withKafkaAt(seeds []string, use func(context.Context, *kgo.Client) error, options ...kgo.Opt) error {
	client, err := newKafkaClient(seeds, options...)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	return use(ctx, client)
}

// produce writes records, and fills in their partitions and offsets.
func (s *site) produce(records ...*kgo.Record) {
	s.t.Helper()
	s.check(s.withKafka(func(ctx context.Context, client *kgo.Client) error {
		return client.ProduceSync(ctx, records...).FirstErr()
	}))
}

// transaction is what a producer needs to end its open transaction.
type transaction struct {
	id       string
	producer int64
	epoch    int16
}

// begin writes records in a transaction, and leaves that transaction open.
func (s *site) begin(id string, records ...*kgo.Record) *transaction {
	s.t.Helper()
	const longestTransaction = 15 * time.Minute
	open := &transaction{id: id}
	write := func(ctx context.Context, client *kgo.Client) error {
		var err error
		open.producer, open.epoch, err = client.ProducerID(ctx)
		if err != nil {
			return err
		}
		if err := client.BeginTransaction(); err != nil {
			return err
		}
		return client.ProduceSync(ctx, records...).FirstErr()
	}
	// A new producer aborts what a failed try has written.
	s.await("a transaction begins", func() error {
		return s.withKafka(write, kgo.TransactionalID(id), kgo.TransactionTimeout(longestTransaction))
	})
	return open
}

// end commits or aborts a transaction. It returns an error if the cluster refuses that permanently.
func (s *site) end(open *transaction, how kgo.TransactionEndTry) (refusal error) {
	request := kmsg.NewPtrEndTxnRequest()
	request.TransactionalID = open.id
	request.ProducerID = open.producer
	request.ProducerEpoch = open.epoch
	request.Commit = bool(how)
	s.await("the coordinator answers", func() error {
		return s.withKafka(func(ctx context.Context, client *kgo.Client) error {
			response, err := request.RequestWith(ctx, client)
			if err != nil {
				return err
			}
			refusal = kerr.ErrorForCode(response.ErrorCode)
			if kerr.IsRetriable(refusal) || errors.Is(refusal, kerr.ConcurrentTransactions) {
				return refusal
			}
			return nil
		})
	})
	return refusal
}

// mqttClient describes a client. A client with an id has a persistent session.
type mqttClient struct {
	at       *machine
	user, id string
	// keepAlive is 0 for a client that sends no pings.
	keepAlive time.Duration
	// take gets each message, and returns true for the last message that the client waits for. It may be nil.
	take func(*paho.Publish) bool
}

// connect signs in on a connection. take gets each message before the client acknowledges that message.
func (c mqttClient) connect(ctx context.Context, conn net.Conn, take func(*paho.Publish)) (*paho.Client, error) {
	client := paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(conn), PacketTimeout: waitTimeout})
	client.AddOnPublishReceived(func(received paho.PublishReceived) (bool, error) {
		take(received.Packet)
		return true, nil
	})
	connect := &paho.Connect{ClientID: c.id, CleanStart: c.id == "", Username: c.user, UsernameFlag: true,
		Password: []byte(password), PasswordFlag: true, KeepAlive: uint16(c.keepAlive.Seconds())}
	if c.id != "" {
		connect.Properties = &paho.ConnectProperties{SessionExpiryInterval: new(uint32(24 * 60 * 60))}
	}
	if _, err := client.Connect(ctx, connect); err != nil {
		return nil, fmt.Errorf("MQTT client of %s: %w", c.user, err)
	}
	return client, nil
}

func disconnect(client *paho.Client) {
	_ = client.Disconnect(&paho.Disconnect{}) // It fails only if the connection is gone.
}

// visit connects, calls use if that is not nil, waits for the client's messages, and disconnects.
func (c mqttClient) visit(use func(context.Context, *paho.Client) error) error {
	const mostMessages = 1000
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout/2)
	defer cancel()
	conn, err := net.Dial("tcp", c.at.addr.MQTT)
	if err != nil {
		return err
	}
	messages := make(chan *paho.Publish, mostMessages)
	client, err := c.connect(ctx, conn, func(m *paho.Publish) { messages <- m })
	if err != nil {
		return err
	}
	defer disconnect(client)
	if use != nil {
		if err := use(ctx, client); err != nil {
			return err
		}
	}
	for c.take != nil {
		select {
		case m := <-messages:
			if c.take(m) {
				return nil
			}
		case <-ctx.Done():
			return fmt.Errorf("the MQTT client of %s does not get its messages", c.user)
		}
	}
	return nil
}

func subscribe(filter string, qos byte) func(context.Context, *paho.Client) error {
	return func(ctx context.Context, client *paho.Client) error {
		filters := []paho.SubscribeOptions{{Topic: filter, QoS: qos}}
		_, err := client.Subscribe(ctx, &paho.Subscribe{Subscriptions: filters})
		return err
	}
}

// message is an MQTT message with QoS 1.
type message struct {
	user, topic, payload string
	retain               bool
}

// publish sends a message until it is acknowledged. It returns how often the site may now have the message.
func (s *site) publish(m message) values {
	s.t.Helper()
	sender := mqttClient{at: s.entrance(), user: m.user}
	sent := 0
	s.await("a message to "+m.topic+" is acknowledged", func() error {
		return sender.visit(func(ctx context.Context, client *paho.Client) error {
			sent++
			packet := &paho.Publish{Topic: m.topic, QoS: 1, Retain: m.retain, Payload: []byte(m.payload)}
			_, err := client.Publish(ctx, packet)
			return err
		})
	})
	if sent > 1 {
		return values{once, repeated}
	}
	return values{once}
}
