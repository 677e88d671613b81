package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"edged/client"
)

func main() {
	if err := count(context.Background(), os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func count(ctx context.Context, nodes []string) error {
	c, err := client.New(client.Config{
		Nodes: nodes, StopAtWrongNodes: true, User: "counter", Password: os.Getenv("PASSWORD"),
	})
	if err != nil {
		return err
	}
	defer c.Close()
	producer := c.NewProducer(client.ProducerConfig{})
	defer producer.Close()

	for n := 1; n <= 200; n++ {
		number := client.Record{Topic: "counter", Value: []byte(strconv.Itoa(n))}
		deadline, cancel := context.WithTimeout(ctx, 30*time.Second) // This is longer than a failover.
		ack, err := producer.ProduceSync(deadline, number)
		cancel()
		if err != nil {
			return err
		}
		fmt.Println(n, "is stored at offset", ack.Offset)
		time.Sleep(100 * time.Millisecond)
	}
	return nil
}
