package main

import (
	"context"
	"fmt"
	"log"

	"edged/client"
	"edged/node"
	"edged/transport/wire"
)

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	e, err := node.Embed(ctx, node.EmbedOptions{})
	if err != nil {
		return err
	}
	defer e.Close()
	fmt.Println("Kafka", e.Kafka, "MQTT", e.MQTT, "HTTP", e.HTTP)

	if _, err := e.Client.Admin().CreateTopic(ctx, wire.CreateTopicRequest{Name: "readings"}); err != nil {
		return err
	}
	p := e.Client.NewProducer(client.ProducerConfig{})
	ack, err := p.ProduceSync(ctx, client.Record{Topic: "readings", Value: []byte("21.5")})
	if err != nil {
		return err
	}
	fmt.Println("stored at offset", ack.Offset)

	c, err := e.Client.NewConsumer(client.ConsumerConfig{
		Partitions: []client.Start{client.From("readings", ack.Partition, wire.AtStart)},
	})
	if err != nil {
		return err
	}
	defer c.Close()
	messages, err := c.Poll(ctx)
	if err != nil {
		return err
	}
	fmt.Println("read", string(messages[0].Value))
	return p.Close()
}
