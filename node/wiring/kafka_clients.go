package wiring

import (
	"context"
	"fmt"
	"time"

	"edged/internal/admin"
	"edged/internal/fanout"
	"edged/internal/refusals"
	"edged/node/cluster/census"
	"edged/node/metadata"
	"edged/record"
	"edged/transport/kafka/kafkaclients"
	"edged/transport/rpc"
)

// callKafkaClients asks a node for rows of its table of Kafka clients.
const callKafkaClients = rpc.Call[kafkaclients.Query, kafkaclients.Report](rpc.KafkaClients)

// ownKafkaClients answers callKafkaClients.
func (n *Node) ownKafkaClients(q kafkaclients.Query) kafkaclients.Report {
	return n.ports.kafkaClients.Report(q, time.Now())
}

// listKafkaClients handles kafkaclients.List. It asks all nodes at once, and names those that do not answer.
func (n *Node) listKafkaClients(
	ctx context.Context, caller admin.Caller, req kafkaclients.Request,
) (kafkaclients.Listing, error) {
	if err := refusals.CheckReader(caller.Reader()); err != nil {
		return kafkaclients.Listing{}, fmt.Errorf("this list needs the rights of refusals: %w", err)
	}
	if size := max(len(req.Search), len(req.Topic)); size > kafkaclients.MaxSearch {
		const format = "%w: the search or topic has %d bytes; at most %d are allowed"
		return kafkaclients.Listing{}, fmt.Errorf(format, record.ErrInvalidRequest, size, kafkaclients.MaxSearch)
	}
	collect := func(ctx context.Context, member *metadata.Node) (kafkaclients.Report, error) {
		ask := func(q kafkaclients.Query) (kafkaclients.Report, error) {
			q.Now = time.Now()
			return census.Ask(ctx, n.asker(), member, callKafkaClients, n.ownKafkaClients, q)
		}
		return kafkaclients.Collect(kafkaclients.Query{Topic: req.Topic}, ask)
	}
	var reports []kafkaclients.NodeReport
	for _, answer := range fanout.Ask(ctx, census.Timeout, n.view.Members(n.view.Picture()), collect) {
		name := n.view.NodeText(answer.Node.ID)
		reports = append(reports, kafkaclients.NodeReport{Node: name, Report: answer.Value, Err: answer.Err})
	}
	return kafkaclients.Join(req, reports, n.view.NodeText), nil
}
