package wiring

import (
	"encoding/binary"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/kafka"
	"edged/transport/wire"
)

// Releases without transactions stored such a batch from the native port as it came.
func TestCommitted_aBatchWithOnlyKafkasAttributeIsPlain(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 1, smallTables)
		n := nodes[0]
		s := makeStates(t, n, map[string]string{"max.compaction.lag.ms": "1"})
		old := pairBatch("x=old")
		const attributesAt, transactional = 21, 0x10
		binary.BigEndian.PutUint16(old[attributesAt:], transactional)
		old.SetProducer(9001, 0, 0)
		noErrors(t, errorOf(n.ports.router.Write(within(t), record.TopicPartition{Topic: "states"}, old, time.Minute)))
		transactByHand(t, n, "states", 9002).write("x=666").abort()
		writePlain(t, n, "states", "y=new")
		check := func() {
			t.Helper()
			expectText(t, "native", valuesIn(readAll(t, n, "states")), "old new")
			expectText(t, "Kafka", kafkaValues(consume(t, nodes, "states", 2, kgo.FetchIsolationLevel(kgo.ReadCommitted()))), "old new")
		}
		check()
		s.compacted(nodes, 2)
		check()
	})
}

func TestTransactions_theSweepDoesNotWakeAnIdleHost(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startForTransactions(t, 1)[0]
		await(t, "ten sweeps need no iteration", func() bool { // the host has its own ticks
			before, _ := n.view.Host().Progress()
			for range 10 {
				n.checkTransactions(nil)
			}
			after, _ := n.view.Host().Progress()
			return after == before
		})
	})
}

func TestKafkaTransactions_anEventNamesEachLimit(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	initProducer := func(x transacting) kafka.TransactionalProducer {
		id, epoch, err := x.producer().ProducerID(within(x.T))
		noErrors(x.T, err)
		return kafka.TransactionalProducer{ID: x.name, Producer: id, Epoch: epoch}
	}
	add := func(x transacting, topic string) {
		p, req := initProducer(x), kmsg.NewPtrAddPartitionsToTxnRequest()
		req.TransactionalID, req.ProducerID, req.ProducerEpoch = p.ID, p.Producer, p.Epoch
		req.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: []int32{0}}}
		noErrors(x.T, errorOf(x.client().SeedBrokers()[0].Request(within(x.T), req)))
	}
	for want, provoke := range map[string]func(transacting){
		"set transaction.timeout.ms lower": func(x transacting) {
			_ = x.producer(kgo.TransactionTimeout(time.Hour)).BeginTransaction() // the event is checked
		},
		"1 to 512 are allowed": func(x transacting) {
			x.name = strings.Repeat("x", 513)
			_ = x.producer().BeginTransaction() // the event is checked
		},
		"durability=relaxed; set it to fsync": func(x transacting) {
			noErrors(x.T, errorOf(x.nodes[0].Broker().CreateTopic(within(x.T),
				wire.CreateTopicRequest{Name: "r", Partitions: 1, Configs: map[string]string{"durability": "relaxed"}})))
			add(x, "r")
		},
		"t/0: the partition has 256 open transactions": func(x transacting) {
			k := x.nodes[0].serve.KafkaTransactions()
			for i := range 256 {
				p := kafka.TransactionalProducer{ID: strings.Repeat("i", i+1), Producer: record.NoProducerID}
				mustCoordinate(x.T, x.nodes, func(kafka.Transactions) (err error) {
					_, _ = k.FindCoordinator(within(x.T), p.ID) // it creates the logs; InitProducer reports a failure
					p, err = k.InitProducer(within(x.T), p, 10*time.Minute)
					return err
				})
				mustCoordinate(x.T, x.nodes, func(kafka.Transactions) error {
					return errorOf(k.AddPartitions(within(x.T), p, []record.TopicPartition{{Topic: "t"}}))
				})
			}
			add(x, "t")
		},
		"a commit in a transaction may have 80 KiB": func(x transacting) { commitTooManyOffsets(x, initProducer(x)) },
	} {
		t.Run(want, func(t *testing.T) {
			nodes := startForTransactions(t, 1)
			provoke(transacting{T: t, nodes: nodes, name: "app"})
			wantEvents(t, nodes[0], want)
		})
	}
}

func commitTooManyOffsets(x transacting, p kafka.TransactionalProducer) {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = p.ID, p.Producer, p.Epoch, "g"
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t"}}
	for range 30 {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions,
			kmsg.TxnOffsetCommitRequestTopicPartition{Metadata: new(strings.Repeat("m", 3000))})
	}
	resp, err := req.RequestWith(within(x.T), x.client())
	noErrors(x.T, err)
	if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); !errors.Is(err, kerr.InvalidCommitOffsetSize) {
		x.Errorf("too many offsets: %v", err)
	}
}

func TestTransactions_aRefusedDeletionOfAGroupNamesTheTransaction(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		x := transacting{T: t, nodes: startForTransactions(t, 1), name: "app"}
		id, epoch, err := x.producer().ProducerID(within(t))
		noErrors(t, err)
		pendOffset(t, x.nodes, kafka.TransactionalProducer{ID: x.name, Producer: id, Epoch: epoch}, 5)
		err = x.admin().DeleteGroup(within(t), "g")
		if !errors.Is(err, record.ErrGroupNotEmpty) || !strings.Contains(err.Error(), "open transaction") {
			t.Errorf("deleting the group: %v", err)
		}
	})
}
