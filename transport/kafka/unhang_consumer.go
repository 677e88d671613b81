package kafka

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"time"

	"edged/record"
)

// From version 2.10 on, librdkafka drops each broker that an answer does not list, with the requests that are under way
// there. A new consumer asks its coordinator for the brokers, and at the same moment asks its first node for the
// topics. A coordinator behind a cut link does not list that first node. If the coordinator answers first, the consumer
// waits for its topics and does not join.
//
// So such a consumer gets no coordinator here. Its connection is closed, and it asks one of the other nodes.

// mayHangAt reports whether the client is such a consumer, and the coordinator is out of this node's reach. A client
// that has run for a while stays, and so do all clients of a node that still leads a partition.
func (c *conn) mayHangAt(ctx context.Context, coordinator, self record.NodeID) bool {
	isNew := time.Since(c.opened) < referralTime
	if !isNew || !c.isLibrdkafka() || !dropsUnlistedBrokers(*c.client.Load()) {
		return false
	}
	detours := c.detours()
	isCoordinator := func(e Endpoint) bool { return e.ID == coordinator }
	if !slices.ContainsFunc(slices.Concat(detours.Homes, detours.Hidden), isCoordinator) {
		return false
	}
	isLedHere := func(p Partition) bool { return p.Leader == self }
	hasLeaderHere := func(t Topic) bool { return slices.ContainsFunc(t.Partitions, isLedHere) }
	return !slices.ContainsFunc(c.s.cfg.Broker.Topics(ctx), hasLeaderHere)
}

// librdkafkaVersion finds the last version in "librdkafka 2.0.2" or "confluent-kafka-python 2.1.0-rdkafka-2.3.0".
var librdkafkaVersion = regexp.MustCompile(`.*(?: |rdkafka-)v?(\d{1,4})\.(\d{1,4})`)

// dropsUnlistedBrokers reports whether the name of a client's software has version 2.10 of librdkafka, or a later one.
func dropsUnlistedBrokers(software string) bool {
	found := librdkafkaVersion.FindStringSubmatch(software)
	if found == nil {
		return false
	}
	major, _ := strconv.Atoi(found[1]) // The pattern has only digits.
	minor, _ := strconv.Atoi(found[2])
	return slices.Compare([]int{major, minor}, []int{2, 10}) >= 0
}
