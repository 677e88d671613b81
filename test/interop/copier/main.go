// Command copier copies a topic in transactions with franz-go. Copier.java and copier.py do the same with their clients.
//
//	copier BOOTSTRAP FROM TO GROUP ID static|dynamic
//
// ID is the transactional id, and that of a static member. Each transaction stays open for a moment after its records are
// written, so that a kill is likely to hit one, and every fifth is aborted. A copier prints "commit" or "abort" for each.
// It ends only with an error from which its client cannot recover.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	if len(os.Args) != 7 {
		log.Fatal("usage: copier BOOTSTRAP FROM TO GROUP ID static|dynamic")
	}
	opts := []kgo.Opt{
		kgo.SeedBrokers(strings.Split(os.Args[1], ",")...), kgo.ConsumeTopics(os.Args[2]), kgo.DefaultProduceTopic(os.Args[3]),
		kgo.ConsumerGroup(os.Args[4]), kgo.TransactionalID(os.Args[5]), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.SessionTimeout(10 * time.Second), kgo.TransactionTimeout(30 * time.Second), kgo.MetadataMinAge(time.Second),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)),
	}
	if os.Args[6] == "static" {
		opts = append(opts, kgo.InstanceID(os.Args[5]))
	}
	session, err := kgo.NewGroupTransactSession(opts...)
	if err != nil {
		log.Fatal(err)
	}
	// This aborts what an earlier run has left open. The group's offsets are not stable until then.
	if _, _, err := session.Client().ProducerID(context.Background()); err != nil {
		log.Fatal(err)
	}
	for n := 1; ; n++ {
		if err := copyOnce(context.Background(), session, n%5 != 0); err != nil {
			log.Fatal(err)
		}
	}
}

// copyOnce copies the records of one poll in one transaction.
func copyOnce(ctx context.Context, session *kgo.GroupTransactSession, commit bool) error {
	fetches := session.PollFetches(ctx)
	fetches.EachError(func(topic string, partition int32, err error) { log.Printf("%s/%d: %v", topic, partition, err) })
	if err := session.Begin(); err != nil {
		return err
	}
	var copies []*kgo.Record
	fetches.EachRecord(func(r *kgo.Record) { copies = append(copies, kgo.KeySliceRecord(r.Key, r.Value)) })
	if err := session.ProduceSync(ctx, copies...).FirstErr(); err != nil {
		log.Print(err)
		commit = false
	}
	time.Sleep(200 * time.Millisecond)
	committed, err := session.End(ctx, kgo.TransactionEndTry(commit))
	if err == nil {
		fmt.Println(map[bool]string{true: "commit", false: "abort"}[committed])
	}
	return err
}
