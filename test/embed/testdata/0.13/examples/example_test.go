package node_test

import (
	"context"
	"fmt"
	"log"

	"edged/client"
	"edged/node"
	"edged/transport/wire"
)

// A single node stores a record, and a consumer reads that record.
func ExampleEmbed() {
	ctx := context.Background()
	e, err := node.Embed(ctx, node.EmbedOptions{})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := e.Client.Admin().CreateTopic(ctx, wire.CreateTopicRequest{Name: "readings"}); err != nil {
		log.Fatal(err)
	}
	producer := e.Client.NewProducer(client.ProducerConfig{})
	if _, err := producer.ProduceSync(ctx, client.Record{Topic: "readings", Value: []byte("21.5")}); err != nil {
		log.Fatal(err)
	}

	from := []client.Start{client.From("readings", 0, wire.AtStart)}
	consumer, err := e.Client.NewConsumer(client.ConsumerConfig{Partitions: from})
	if err != nil {
		log.Fatal(err)
	}
	messages, err := consumer.Poll(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(messages[0].Value))

	if err := e.Close(); err != nil {
		log.Fatal(err)
	}
	// Output: 21.5
}

// Three nodes form a cluster, which goes on without one of them. On three machines, each program also sets Dir, and
// addresses that the other machines reach.
func ExampleEmbed_cluster() {
	ctx := context.Background()
	var nodes []*node.Embedded
	var gossipAddrs []string
	for _, name := range []string{"a", "b", "c"} {
		e, err := node.Embed(ctx, node.EmbedOptions{
			NoWait: name != "c", // The cluster forms when its last node starts.
			Configure: func(c *node.Config) {
				c.NodeName = name
				c.BootstrapExpect = 3
				c.Join = gossipAddrs
			},
		})
		if err != nil {
			log.Fatal(err)
		}
		nodes = append(nodes, e)
		gossipAddrs = append(gossipAddrs, e.Gossip)
	}

	c := nodes[2].Client
	if _, err := c.Admin().CreateTopic(ctx, wire.CreateTopicRequest{Name: "readings"}); err != nil {
		log.Fatal(err)
	}
	if err := nodes[0].Close(); err != nil {
		log.Fatal(err)
	}
	producer := c.NewProducer(client.ProducerConfig{})
	ack, err := producer.ProduceSync(ctx, client.Record{Topic: "readings", Value: []byte("21.5")})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("stored at offset", ack.Offset)

	for _, e := range nodes[1:] {
		if err := e.Close(); err != nil {
			log.Fatal(err)
		}
	}
	// Output: stored at offset 0
}
