package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"edged/client"
	"edged/internal/cluster/split"
	"edged/internal/data/putback"
	"edged/internal/env"
	"edged/record"
	"edged/units"

	"github.com/urfave/cli/v2"
)

func putBackCommand() *cli.Command {
	cmd := leaf("put-back", "DIR", "write stranded records or a backup's topic into the running cluster", []cli.Flag{
		&cli.GenericFlag{Name: "topic", Usage: "only the topic `NAME`, or an MQTT topic or filter such as home/door",
			DefaultText: "all stranded records", Value: &singleValue{}},
		&cli.BoolFlag{Name: "dry-run", Usage: "count the records, and change nothing", DisableDefaultText: true},
		&cli.BoolFlag{Name: "discard", Usage: "delete the records that a node has set aside", DisableDefaultText: true},
		yesFlag(),
	}, putBack)
	cmd.Description = `DIR is a backup, or the data directory of a node that reports stranded records.
That node may run, or may have stopped permanently. For a backup, --topic names
the topic, also a deleted one; without --topic the command lists the topics.

Each record goes to the end of its own topic, with its time, key and headers.
It gets the header mqtt.old, so MQTT subscribers and bridges do not get it. A
missing topic is created. Records that the topic already has are skipped, so
the command may be interrupted and repeated. In a compacted topic, a key
that has another value keeps that value.

Records that a node has set aside are deleted from DIR once the cluster has
them. If a setting of the topic keeps records out, the command names the
setting, and ends with exit code 5.`
	return cmd
}

// putBackJSON is the output of `put-back --json`.
type putBackJSON struct {
	DryRun bool            `json:"dry_run"`
	Topics []*putBackTopic `json:"topics"`
}

type putBackTopic struct {
	Topic   string `json:"topic"`
	Created bool   `json:"created"`
	putback.Counts
	// SetsKept counts the sets of stranded records that stay in the data directory.
	SetsKept int      `json:"sets_kept"`
	Notes    []string `json:"notes"`
}

func putBack(c *cli.Context) (err error) {
	if c.IsSet("topic") && c.String("topic") == "" {
		return usage(c, "--topic is empty")
	}
	if !c.Bool("dry-run") {
		lock, err := putback.Lock(c.Args().First())
		if errors.Is(err, record.ErrRefused) {
			return err
		}
		if err == nil { // Reading DIR explains why it cannot be opened.
			defer func() { _ = lock.Close() }() // Nothing was written to the file.
		}
	}
	if c.Bool("discard") {
		return discardSets(c, c.Args().First())
	}
	in, err := openPutBackInput(c.Args().First())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, in.close()) }()
	if in.isBackup && !c.IsSet("topic") {
		return errors.Join(listBackupTopics(c, in), in.unreadable)
	}
	if err := askFormerCluster(c, in.stop); err != nil {
		return err
	}
	return withClient(c, func(cl *client.Client) error {
		sources, err := in.selected(c, cl.Admin())
		if err != nil {
			return errors.Join(err, in.unreadable)
		}
		out, err := putBackAll(c, cl, in.dir, sources)
		err = errors.Join(err, in.unreadable)
		if err == nil && in.stop != nil && !c.IsSet("topic") && !out.DryRun {
			dismissStopped(c, cl.Admin(), in.stop)
		}
		if err != nil && len(out.Topics) == 0 {
			return err
		}
		return errors.Join(printPutBack(c, in.dir, out), err)
	})
}

// putBackAll puts back each source, and removes each set whose records the cluster then has. A topic that refuses its
// records, or a damaged source, does not hold up the others.
func putBackAll(c *cli.Context, cl *client.Client, dir string, sources []putback.Source) (putBackJSON, error) {
	out := putBackJSON{DryRun: c.Bool("dry-run"), Topics: []*putBackTopic{}}
	var failures []error
	for _, source := range sources {
		result, err := putBackOne(c, cl, source)
		removable := err == nil && result.Complete() && source.Match == nil && !out.DryRun
		if source.Set != nil && removable {
			err = source.Set.Remove(env.OnDisk(dir))
		}
		if err == nil || result.Created || result.Records > 0 {
			topic := out.topic(source.Topic)
			topic.Add(result.Counts)
			if result.Created && !topic.Created {
				topic.Created = true
				topic.Notes = append(topic.Notes, result.Notes...)
			}
			if source.Set != nil && (!removable || err != nil) {
				topic.SetsKept++
			}
		}
		if err == nil {
			continue
		}
		if !slices.ContainsFunc(failures, func(earlier error) bool { return earlier.Error() == err.Error() }) {
			failures = append(failures, err)
		}
		if errors.Is(err, errDeclined) || c.Context.Err() != nil || exitCode(err) == exitUnreachable {
			break
		}
	}
	for _, topic := range out.Topics {
		if leftOut := topic.LeftOut(topic.Topic); len(leftOut) > 0 {
			failures = append(failures, &namedError{strings.Join(leftOut, "; ") + ".", record.ErrRefused})
		}
	}
	return out, errors.Join(failures...)
}

// topic returns the entry of a topic, which it adds if there is none.
func (out *putBackJSON) topic(name string) *putBackTopic {
	for _, topic := range out.Topics {
		if topic.Topic == name {
			return topic
		}
	}
	out.Topics = append(out.Topics, &putBackTopic{Topic: name, Notes: []string{}})
	return out.Topics[len(out.Topics)-1]
}

func putBackOne(c *cli.Context, cl *client.Client, source putback.Source) (putback.Result, error) {
	bar := newProgress(c)
	defer bar.stop()
	return putback.Run(c.Context, source, putback.Options{
		Client: cl, Timeout: c.Duration("timeout"), Now: time.Now(), DryRun: c.Bool("dry-run"),
		Confirm: func(warnings []string) error {
			if c.Bool("dry-run") {
				prompt(c).Warn(warnings...)
				return nil
			}
			return confirmLoss(c, "Go on all the same?", warnings...)
		},
		Progress: func(counts putback.Counts) {
			select {
			case <-bar.tick:
				bar.show("topic %s: %s compared", source.Topic, units.Count(counts.Records, "record"))
			default:
			}
		},
	})
}

func printPutBack(c *cli.Context, dir string, out putBackJSON) error {
	if c.Bool("json") {
		return printJSON(c.App.Writer, out)
	}
	var lines []string
	if len(out.Topics) == 0 {
		lines = append(lines, dir+" holds no stranded records")
	}
	for _, topic := range out.Topics {
		lines = append(lines, topic.text(out.DryRun))
		lines = append(lines, topic.Notes...)
		if topic.Superseded > 0 && topic.SetsKept > 0 && !out.DryRun {
			lines = append(lines, fmt.Sprintf("the skipped values stay set aside: `edgectl dump --stranded %s` "+
				"prints them, and `edgectl put-back %s --topic %s --discard` deletes them", dir, dir, topic.Topic))
		}
	}
	_, err := fmt.Fprintln(c.App.Writer, strings.Join(lines, "\n"))
	return err
}

// text returns a line such as "topic t: created, 20 records put back, 5 already there".
func (t *putBackTopic) text(dryRun bool) string {
	would := ""
	if dryRun {
		would = "would be "
	}
	var parts []string
	if t.Created {
		parts = append(parts, would+"created")
	}
	parts = append(parts, units.Count(t.Written, "record")+" "+would+"put back")
	if t.Held > 0 {
		parts = append(parts, fmt.Sprintf("%d already there", t.Held))
	}
	if t.Superseded > 0 {
		parts = append(parts, fmt.Sprintf("%d skipped because the key has another value", t.Superseded))
	}
	if leftOut := t.Expired + t.TooLarge; leftOut > 0 {
		parts = append(parts, fmt.Sprintf("%d left out", leftOut))
	}
	return "topic " + t.Topic + ": " + strings.Join(parts, ", ")
}

// backupTopicJSON is one topic in the list of a backup.
type backupTopicJSON struct {
	Topic      string `json:"topic"`
	Partitions int32  `json:"partitions"`
	Bytes      int64  `json:"bytes"`
	Backup     string `json:"backup"`
}

func listBackupTopics(c *cli.Context, in *putBackInput) error {
	topics := []backupTopicJSON{}
	for _, s := range in.sources {
		topics = append(topics, backupTopicJSON{s.Topic, s.Partitions, s.Bytes, s.Backup})
	}
	slices.SortStableFunc(topics, func(a, b backupTopicJSON) int { return cmp.Compare(a.Topic, b.Topic) })
	if c.Bool("json") {
		return printJSON(c.App.Writer, map[string][]backupTopicJSON{"topics": topics})
	}
	t := newTable("TOPIC", "PARTITIONS", "SIZE", "BACKUP")
	for _, topic := range topics {
		t.row(topic.Topic, topic.Partitions, bytesText(topic.Bytes), topic.Backup)
	}
	if err := t.print(c.App.Writer); err != nil {
		return err
	}
	_, err := fmt.Fprintf(c.App.ErrWriter,
		"nothing was put back; choose with `edgectl put-back %s --topic NAME`\n", in.dir)
	return err
}

// askFormerCluster directs the command at the cluster of a stopped node, if it would otherwise ask that node itself.
func askFormerCluster(c *cli.Context, stop *split.Stop) error {
	if stop == nil || len(c.StringSlice("node")) > 0 || stoppedHere(c) == "" {
		return nil
	}
	if len(stop.Contacts) == 0 {
		return usage(c, "the node on this machine has stopped; name a running node with --node")
	}
	return c.Set("node", strings.Join(stop.Contacts, ","))
}

// dismissStopped ends the cluster's message about a stopped node. If a node does not answer, or the user lacks the
// right, the message stays in the status, and names the command that clears it.
func dismissStopped(c *cli.Context, cl client.Admin, stop *split.Stop) {
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	if md, err := cl.Metadata(ctx, []string{}); err == nil {
		askLiveNodes(ctx, cl, md.Nodes, split.Dismissal, stop.Node)
	}
}
