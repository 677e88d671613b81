package main

import (
	"context"
	"log"
	"path"
	"strconv"

	"edged/node"
	"edged/transport/mqtt"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	ctx := context.Background()
	e, err := node.Embed(ctx, node.EmbedOptions{
		Dir: "data", CreateMQTTTopics: true,
		Configure: func(c *node.Config) { c.MQTTAddr = ":1883" },
	})
	if err != nil {
		log.Fatal(err)
	}
	go func() { <-e.Done(); log.Fatal(e.Err()) }()
	k, err := kgo.NewClient(kgo.SeedBrokers(e.Kafka), kgo.ConsumeTopics("mqtt"),
		kgo.ConsumerGroup("gateway"), kgo.InstanceID("gateway"), kgo.DefaultProduceTopic("mqtt"))
	if err != nil {
		log.Fatal(err)
	}
	for {
		var commands []*kgo.Record
		fetches := k.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		for r := range fetches.RecordsAll() {
			topic := string(r.Key)
			degrees, _ := strconv.ParseFloat(string(r.Value), 64)
			if mqtt.Match("home/+/temperature", topic) && degrees > 30 {
				commands = append(commands, kgo.KeyStringRecord(path.Dir(topic)+"/fan", "on"))
			}
		}
		if err := k.ProduceSync(ctx, commands...).FirstErr(); err != nil {
			log.Fatal(err)
		}
	}
}
