package putback

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"edged/client"
	"edged/internal/progress"
	"edged/node/backup"
	"edged/node/history/summary"
	"edged/node/metadata"
	"edged/record"
	"edged/transport/wire"
)

// relaxedSync is how long Run waits for the disks of a relaxed topic. Their nodes begin a sync within a second.
const relaxedSync = 3 * time.Second

// Options say how records are put back.
type Options struct {
	// DryRun changes nothing. The counts say what a run would do.
	DryRun bool
	// ToBridges lets MQTT bridges send the records. UpstreamAgain lets upstream forward those that it has got before.
	ToBridges, UpstreamAgain bool
	// Confirm gets what a run would leave out or push out, before anything is written. Its error ends the run.
	Confirm func(warnings []string) error
	// AskBridges, if not nil, is asked before records are written to a topic that bridges read. Its answer replaces
	// ToBridges.
	AskBridges func(bridges []string, records int64) bool
	// Progress gets the counts of the current pass.
	Progress func(Counts)
}

// Counts say what became of the records of a source. Records is the sum of the other fields, unless a run has failed.
type Counts struct {
	Records int64 `json:"records"`
	Written int64 `json:"written"`
	// Held counts the records that the topic had already.
	Held int64 `json:"held"`
	// Deleted counts the records that the cluster once had, and has deleted: by retention, compaction or a command.
	Deleted int64 `json:"deleted"`
	// Superseded counts the records of a compacted topic whose key has another value there.
	Superseded int64 `json:"superseded"`
	// Expired and TooLarge count the records that the settings of the topic keep out; see LeftOut.
	Expired  int64 `json:"expired"`
	TooLarge int64 `json:"too_large"`
}

// Add adds the counts of another source.
func (c *Counts) Add(other Counts) {
	c.Records += other.Records
	c.Written += other.Written
	c.Held += other.Held
	c.Deleted += other.Deleted
	c.Superseded += other.Superseded
	c.Expired += other.Expired
	c.TooLarge += other.TooLarge
}

// Lacking returns how many records the cluster lacked before the run.
func (c Counts) Lacking() int64 { return c.Records - c.Held - c.Deleted }

// Complete reports whether the cluster lacks no record after the run.
func (c Counts) Complete() bool { return c.Written == c.Lacking() }

// Result is what a run has done.
type Result struct {
	Counts
	Readers
	// Created is true if the topic was missing. Notes then say which former settings the new topic lacks.
	Created bool
	Notes   []string
	// Doubts say what the cluster could not tell.
	Doubts []string
	// Warnings say what may go wrong with the written records.
	Warnings []string
	// RetentionMs is a retention.ms that admits the expired records, or 0.
	RetentionMs int64
	// Receipts are for backup.NotePutBack.
	Receipts map[record.GroupID]backup.Receipt
}

// topic is the topic that gets the records.
type topic struct {
	id         string // id is empty if a dry run has not created the topic.
	partitions int32
	configs    metadata.Configs
	// isRemade is true if the owner has named the topic, and it is another topic than that of the source. Such a
	// topic may get its former settings before this run, after it, or between two runs.
	isRemade bool
}

func (t topic) exists() bool { return t.id != "" }

// job is one call of Run.
type job struct {
	*Cluster
	Options
	source Source
	topic  topic
	// topicDeleted is true if the cluster has deleted the topic of the source. Another topic may have its name.
	topicDeleted bool
	// summarised says for each shard of the hourly summaries which offsets of the source they include.
	summarised [summary.Shards]summary.Checkpoint
}

func (c *Cluster) newJob(source Source, o Options) *job {
	source = c.revised(source)
	return &job{Cluster: c, Options: o, source: source, topicDeleted: c.hasDeleted(source)}
}

// Run writes the records of a source that its topic lacks, and creates the topic if it is missing. If the source is
// damaged, Run writes the intact records and returns an error. The result is valid with an error too.
func (c *Cluster) Run(ctx context.Context, source Source, o Options) (Result, error) {
	if source.fate == fateContinued && !source.Named {
		return Result{}, nil
	}
	j := c.newJob(source, o)
	if err := j.checkNotDeleted(ctx); err != nil {
		return Result{}, err
	}
	result, err := j.run(ctx)
	result.Doubts = j.doubts(result)
	return result, err
}

func (j *job) run(ctx context.Context) (Result, error) {
	result, err := j.openTopic(ctx)
	if err != nil {
		return result, err
	}
	if err := j.findSummarised(ctx); err != nil {
		return result, err
	}
	plan := j.newPass(nil)
	if err := plan.run(ctx); err != nil {
		return result, err
	}
	result.RetentionMs = admittingMs(plan.oldestExpired)
	if plan.counts.Written > 0 {
		if err := j.approve(ctx, plan); err != nil {
			return result, err
		}
	}
	if plan.spreadsKeys {
		result.Warnings = []string{spreading(j.source.Topic, j.source.Partitions, j.topic.partitions)}
	}
	if plan.counts.Written == 0 || j.DryRun {
		result.Counts = plan.counts
		result.Readers = plan.readers()
		result.Receipts = plan.receipts
		return result, plan.damage
	}

	bridges := j.Past.Bridges[j.source.Topic]
	if j.AskBridges != nil && len(bridges) > 0 && j.Past.ObeysMarks {
		j.ToBridges = j.AskBridges(bridges, plan.counts.Written)
	}
	producer := j.client.NewProducer(client.ProducerConfig{DeliveryTimeout: j.timeout})
	writing := j.newPass(producer)
	err = errors.Join(writing.run(ctx), producer.Close())
	result.Counts = writing.counts
	result.Readers = writing.readers()
	result.Receipts = writing.receipts
	if err == nil && j.topic.configs.Durability == metadata.Relaxed && !progress.Sleep(ctx, relaxedSync) {
		err = ctx.Err()
	}
	return result, errors.Join(err, writing.damage)
}

// openTopic finds or creates the topic. It leaves a deleted topic alone, unless the owner has named it.
func (j *job) openTopic(ctx context.Context) (result Result, err error) {
	if j.topicDeleted && !j.source.Named {
		j.topic = topic{partitions: j.source.Partitions}
		return result, nil
	}
	ctx, cancel := context.WithTimeout(ctx, j.timeout)
	defer cancel()
	found, err := j.client.Admin().Topic(ctx, j.source.Topic)
	if errors.Is(err, record.ErrUnknownTopic) {
		hadLink := j.hadUpstream() || j.source.Settings[metadata.UpstreamFrom] != ""
		settings, notes := settingsForOldRecords(j.source.Topic, j.source.Settings, hadLink)
		found, err = j.createTopic(ctx, settings)
		if err == nil {
			result = Result{Created: true, Notes: notes}
		}
	}
	if err != nil {
		return result, err
	}
	configs, err := knownConfigs(found.Configs)
	j.topic = topic{id: found.ID, partitions: int32(len(found.Partitions)), configs: configs}
	j.topic.isRemade = j.source.Named && j.source.Set == nil && !result.Created && found.ID != j.source.topicID
	return result, err
}

// createTopic returns the new topic. In a dry run the topic has no id.
func (j *job) createTopic(ctx context.Context, settings map[string]string) (wire.Topic, error) {
	if j.DryRun {
		return wire.Topic{Configs: settings, Partitions: make([]wire.Partition, j.source.Partitions)}, nil
	}
	request := wire.CreateTopicRequest{Name: j.source.Topic, Partitions: j.source.Partitions, Configs: settings}
	_, err := j.client.Admin().CreateTopic(ctx, request)
	if errors.Is(err, record.ErrNoNodes) { // The cluster is smaller than it was, and chooses the replication.
		delete(settings, metadata.ReplicationKey)
		_, err = j.client.Admin().CreateTopic(ctx, request)
	}
	if err != nil && !errors.Is(err, record.ErrTopicExists) {
		return wire.Topic{}, err
	}
	for { // The node that answers may learn of the topic a moment later.
		created, err := j.client.Admin().Topic(ctx, j.source.Topic)
		if !errors.Is(err, record.ErrUnknownTopic) || !progress.Sleep(ctx, lookupPause) {
			return created, err
		}
	}
}

// lookupPause is the time between two requests for a topic that has just been created.
const lookupPause = 50 * time.Millisecond

// findSummarised asks the hourly summaries how far they have read the source while the cluster served it.
func (j *job) findSummarised(ctx context.Context) (err error) {
	if j.source.topicID == "" {
		return nil
	}
	lookup, cancel := context.WithTimeout(ctx, j.timeout)
	defer cancel()
	summaries, err := j.client.Admin().Topic(lookup, summary.Topic(j.source.Topic))
	if errors.Is(err, record.ErrUnknownTopic) || errors.Is(err, record.ErrForbidden) {
		return nil
	}
	for shard := 0; err == nil && shard < min(len(summaries.Partitions), summary.Shards); shard++ {
		at := record.TopicPartition{Topic: summaries.Name, Partition: int32(shard)}
		shardLog := summary.Log{Client: j.client, TopicPartition: at, TopicID: summaries.ID}
		j.summarised[shard], err = shardLog.Counted(ctx, j.source.topicID)
	}
	if err != nil {
		return fmt.Errorf("the hourly summaries of topic %s cannot be read: %w", j.source.Topic, err)
	}
	return nil
}

// approve returns an error if the records of a plan must not be written.
func (j *job) approve(ctx context.Context, plan *pass) error {
	name := j.source.Topic
	if j.ToBridges && !j.Past.ObeysMarks {
		const text = "--to-bridges needs the right to describe the cluster"
		return fmt.Errorf("%s: %w", text, record.ErrRefused)
	}
	ctx, cancel := context.WithTimeout(ctx, j.timeout)
	defer cancel()
	var size int64
	sizes, _ := j.client.Admin().TopicSizes(ctx, []string{name}) // The size serves only advice.
	for _, s := range sizes {
		size = s.Bytes
	}
	if err := refusal(name, j.topic.configs, size, plan.added, j.source.Named); err != nil {
		return err
	}
	return j.Confirm(slices.Concat(
		plan.counts.LeftOut(name, admittingMs(plan.oldestExpired), j.source.Named),
		plan.upstreamWarnings(),
		crowding(name, j.topic.configs, size, plan.added),
	))
}
