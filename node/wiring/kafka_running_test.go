package wiring

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"edged/node/metadata"
	"edged/record"
	"edged/transport/wire"
)

func TestProducerID_ofAnotherClusterSwallowsNoRecord(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		site := startCluster(t, 1)[0]
		newCard := startCluster(t, 1)[0]
		for i, giver := range []*testNode{site, newCard} {
			id, err := giver.serve.Kafka().ProducerID(within(t))
			if err != nil || id < 1<<48 || id >= 1<<53 {
				t.Errorf("the id is %d, with the error %v", id, err)
			}
			batch := record.NewBuilder(record.None, 1<<10)
			batch.Append(1, nil, []byte("reading"), nil)
			batch.SetProducer(id, 0, 0)
			for _, send := range []string{"first send", "retry"} {
				answered := make(chan wire.ProduceResponse, 1)
				req := wire.ProduceRequest{Topic: "t", Acks: wire.AcksAll, Epoch: record.NoEpoch, Batch: batch.Build()}
				site.Broker().Produce(req, func(r wire.ProduceResponse) { answered <- r })
				if r := <-answered; r.Err != nil || r.BaseOffset != record.Offset(i) {
					t.Errorf("the %s of producer %d got offset %d: %v", send, i, r.BaseOffset, r.Err)
				}
			}
		}
	})
}

func TestProducerID_needsNoMajority(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		crashNode(nodes[1])
		crashNode(nodes[2])
		began := time.Now()
		for range 2000 {
			_, err := nodes[0].serve.Kafka().ProducerID(t.Context())
			noErrors(t, err)
		}
		if waited := time.Since(began); waited > 0 {
			t.Errorf("the ids took %v", waited)
		}
	})
}

// coordinatorNamedBy returns the coordinator of a group that a node names to a Kafka client.
func coordinatorNamedBy(t *testing.T, n *testNode, group string, opts ...kgo.Opt) (record.NodeID, error) {
	t.Helper()
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorKeys = []string{group}
	opts = append(opts, kgo.MaxVersions(kversion.V3_5_0())) // After a newer request, the client names no software.
	resp, err := req.RequestWith(within(t), kafkaClient(t, []*testNode{n}, opts...).SeedBrokers()[0])
	noErrors(t, err)
	return record.NodeID(resp.Coordinators[0].NodeID), kerr.ErrorForCode(resp.Coordinators[0].ErrorCode)
}

func TestKafka_aNodeNamesTheCoordinatorBehindACutLink(t *testing.T) {
	for _, hadGroups := range []bool{true, false} {
		t.Run(fmt.Sprint("groups before the cut: ", hadGroups), func(t *testing.T) {
			slowTest(t)
			virtual(t, func(t *testing.T) {
				network := wrongMTU{isCut: true}
				a, b := network.startWitnessed(t, "b")
				if hadGroups {
					_, err := coordinatorNamedBy(t, a, "first")
					noErrors(t, err)
					<-time.After(5 * time.Second)
				}
				network.breakLink()
				ackLarge(t, b)
				await(t, "the connection is given up", func() bool { return !a.view.Up()[b.view.Self()] })
				<-time.After(5 * time.Second)
				for i := range 2 * metadata.GroupsPartitions {
					began := time.Now()
					named, err := coordinatorNamedBy(t, a, fmt.Sprint("group", i))
					waited := time.Since(began)
					if err != nil || named != b.view.Self() || waited > 100*time.Millisecond {
						t.Errorf("group %d got node %d after %v, want %d: %v", i, named, waited, b.view.Self(), err)
					}
				}
			})
		})
	}
}

func TestKafka_aCutOffNodeSendsANewConsumerOfRecentLibrdkafkaAway(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		left, cut := cutOffFollower(t, startClusterWith(t, 3, defaultTiming))
		_, err := coordinatorNamedBy(t, left, "g", kgo.SoftwareNameAndVersion("librdkafka", "2.16.0"))
		noErrors(t, err)
		cut()
		<-time.After(30 * time.Second)
		for software, isSentAway := range map[[2]string]bool{
			{"librdkafka", "2.9.1"}:                            false,
			{"librdkafka", "2.10.0"}:                           true,
			{"confluent-kafka-python", "2.3.0-rdkafka-3.0.0"}:  true,
			{"confluent-kafka-python", "2.12.0-rdkafka-2.8.0"}: false,
			{"apache-kafka-java", "4.3.1"}:                     false,
		} {
			named, err := coordinatorNamedBy(t, left, "g", kgo.SoftwareNameAndVersion(software[0], software[1]))
			if errors.Is(err, kerr.CoordinatorNotAvailable) != isSentAway {
				t.Errorf("%v got node %d: %v", software, named, err)
			}
		}
	})
}
