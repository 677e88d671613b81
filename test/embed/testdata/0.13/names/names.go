// Package names uses each name that embed.md of release 0.13 mentions, with the type that it had.
package names

import (
	"context"
	"log/slog"

	"edged/client"
	"edged/node"
	"edged/transport/mqtt"
)

var (
	_ func(context.Context, node.EmbedOptions) (*node.Embedded, error) = node.Embed
	_ func(filter, topic string) bool                                  = mqtt.Match
)

func options(dir, user, password string, logger *slog.Logger, configure func(*node.Config), on bool) node.EmbedOptions {
	return node.EmbedOptions{
		Dir:              dir,
		Logger:           logger,
		Configure:        configure,
		NoWait:           on,
		CreateMQTTTopics: on,
		User:             user,
		Password:         password,
	}
}

func settings(c *node.Config) {
	_ = []*string{&c.NodeName, &c.Cluster, &c.MemoryLimit}
	_ = []*string{&c.NativeAddr, &c.GossipAddr, &c.KafkaAddr, &c.MQTTAddr, &c.HTTPAddr}
	var _ *[]string = &c.Join
	var _ *int = &c.BootstrapExpect
}

func embedded(e *node.Embedded) {
	_ = []string{e.Native, e.Gossip, e.Kafka, e.MQTT, e.HTTP}
	var _ *client.Client = e.Client
	var _ func() <-chan struct{} = e.Done
	_ = []func() error{e.Err, e.Close, e.Client.NewProducer(client.ProducerConfig{}).Close}
}
