package edgectl

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"edged/client"
	"edged/internal/rights/resource"
	"edged/internal/text/shell"
	"edged/internal/text/units"
	"edged/internal/text/when"
	"edged/node/backup"
	"edged/node/backup/lastbackup"
	"edged/node/backup/putback"
	"edged/node/board"
	"edged/record"
	"edged/transport/wire"

	"github.com/urfave/cli/v2"
)

func backupCommand() *cli.Command {
	cmd := leaf("backup", "DIR", "copy the running cluster into a directory, or add what is new", []cli.Flag{
		&cli.BoolFlag{Name: "verify", Usage: "check every file of the backup, without a cluster", DisableDefaultText: true},
		&cli.StringFlag{Name: "keep", Value: "7d", Usage: "`DURATION` for which deleted records stay; DIR remembers it"},
		&cli.BoolFlag{Name: "scheduled",
			Usage:              "for a nightly timer: DIR must exist, and the status expects the next run",
			DisableDefaultText: true},
		&cli.BoolFlag{Name: "forget", Usage: "make no backup, and end the warnings about backups; DIR stays as it is",
			DisableDefaultText: true},
		yesFlag(),
	}, runBackup)
	cmd.Description = `The backup has all records with their offsets, the topics and their settings,
users, rules, consumer groups, MQTT sessions and retained messages. It holds
password keys, so it needs an admin. "edged restore DIR" reads it.

A run that fails leaves the previous backup whole, and the next run continues
it. Records that have left the cluster stay for --keep. A run that finds
a topic deleted keeps the previous backup as DIR/before-TIME, and warns.
Records that the cluster lacks stay until "edgectl put-back" has settled them.
The status warns of a run that has failed, and of backups that have stopped.

The exit code is 0 if the backup is complete. The summary goes to stdout and
warnings go to stderr, so cron with >/dev/null mails only those.`
	return cmd
}

// backupJSON is the output of `backup --json`.
type backupJSON struct {
	Dir        string        `json:"dir"`
	Cluster    string        `json:"cluster"`
	ClusterID  string        `json:"cluster_id"`
	Time       time.Time     `json:"time"`
	Topics     int           `json:"topics"`
	Partitions int           `json:"partitions"`
	Bytes      int64         `json:"bytes"`
	AddedBytes int64         `json:"added_bytes"`
	Resumed    bool          `json:"resumed"`
	Verified   bool          `json:"verified"`
	Warnings   []string      `json:"warnings"`
	Kept       []backup.Kept `json:"kept"`
}

func describeBackup(dir string, m *backup.Manifest) backupJSON {
	out := backupJSON{Dir: dir, Cluster: m.Cluster, ClusterID: m.ClusterID, Time: m.Time, Bytes: m.Bytes()}
	out.Warnings, out.Kept = []string{}, []backup.Kept{}
	for _, t := range m.Topics {
		if !resource.IsMQTTState(t.Name) && t.Name != resource.ClockTopic {
			out.Topics, out.Partitions = out.Topics+1, out.Partitions+len(t.Partitions)
		}
	}
	return out
}

func (b backupJSON) String() string {
	return fmt.Sprintf("cluster %s at %s, %s, %s, %s", b.Cluster, b.Time.Local().Format(time.DateTime),
		units.Count(b.Topics, "topic"), units.Count(b.Partitions, "partition"), bytesText(b.Bytes))
}

// backupSource gives each request of a backup the time of --timeout.
type backupSource struct {
	cl      *client.Client
	timeout time.Duration
}

func (s backupSource) SnapshotPart(ctx context.Context, req wire.SnapshotRequest) (wire.SnapshotResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	return s.cl.Admin().SnapshotPart(ctx, req)
}

func (s backupSource) Fetch(
	ctx context.Context, tp record.TopicPartition, id string, from record.Offset, maxBytes int32,
) (wire.FetchResponse, error) {
	// A usual batch is not exempt from the timeout, and takes this long at 1 Mbit/s.
	const slowBatch = 9 * time.Second
	ctx, cancel := s.cl.WithReadTimeout(ctx, s.timeout+slowBatch)
	defer cancel()
	return s.cl.FetchWith(ctx, wire.FetchRequest{Topic: tp.Topic, TopicID: id, Partition: tp.Partition, Offset: from, MaxBytes: maxBytes,
		MaxWaitMs: 1000, Isolation: wire.ReadUncommitted})
}

func runBackup(c *cli.Context) error {
	dir := c.Args().First()
	keep, err := when.Duration(c.String("keep"))
	switch {
	case dir == "":
		return usage(c, "DIR is empty")
	case err != nil:
		return usage(c, "--keep %v", err)
	case c.Bool("verify"):
		return verifyBackup(c, dir)
	case c.Bool("forget"):
		return forgetBackups(c)
	}
	if !c.IsSet("keep") {
		keep = backup.KeepAsBefore
	}
	return withClient(c, func(cl *client.Client) error {
		ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
		defer cancel()
		md, err := cl.Admin().Metadata(ctx, []string{})
		if err != nil {
			return err
		}
		here := nodeHere(ctx, c, cl.Admin())
		if isLeftToAnotherBoard(c, cl.Admin(), md.Nodes, here, dir) {
			return done(c, "%s is missing here, and another node's backup is recent, so nothing is done", dir)
		}
		res, own, err := copyCluster(c, cl, md.Nodes, dir, keep)
		if !c.Bool("json") {
			for _, w := range res.Warnings {
				_, _ = fmt.Fprintln(c.App.ErrWriter, "edgectl: "+w)
			}
		}
		if err != nil {
			reportBackupFailure(c, cl.Admin(), md.Nodes, dir, err)
			return err
		}
		complete := lastbackup.Backup{
			OwnDevice: own, Run: rand.Text(), Dir: absolutePath(dir), Scheduled: c.Bool("scheduled"), Node: here,
		}
		for _, k := range res.Kept {
			complete.Lacking += k.Lacking
		}
		askLiveNodes(c.Context, cl.Admin(), md.Nodes, lastbackup.Done, complete)
		return printBackup(c, dir, res)
	})
}

// copyCluster makes one run. own is true if the directory is on the device of a node's data.
func copyCluster(
	c *cli.Context, cl *client.Client, nodes []wire.Node, dir string, keep time.Duration,
) (res backup.Result, own bool, err error) {
	if _, err := os.Stat(dir); c.Bool("scheduled") && errors.Is(err, fs.ErrNotExist) {
		return res, false, fmt.Errorf("%s is missing; mount its disk, or make the first backup by hand", dir)
	}
	cluster, err := putback.Ask(c.Context, cl, c.Duration("timeout"), time.Now())
	if err != nil {
		return res, false, err
	}
	const preparing = "preparing the backup"
	steps := newSteps(c)
	steps.Show(preparing)
	defer steps.Hide()
	options := backup.Options{
		Admin: cl.Admin(), Keep: keep, Now: time.Now(), Lack: cluster.Lack, RestoredFrom: cluster.Past.RestoredFrom,
		Confirm: func(losses []string) error {
			steps.Hide()
			defer steps.Show(preparing)
			return confirmLoss(c, "Delete them?", losses...)
		},
		Progress: func(p backup.Progress) { steps.Show(backupProgress(p)) },
	}
	own = onOwnDevice(dir, askLiveNodes(c.Context, cl.Admin(), nodes, lastbackup.Get, struct{}{}))
	if own {
		options.Room = func(bytes int64) error { return leaveRoom(dir, bytes) }
	}
	options.Scheduled = c.Bool("scheduled")
	storeRetained(c, cl)
	res, err = backup.Run(c.Context, backupSource{cl, c.Duration("timeout")}, dir, options)
	if own {
		res.Warnings = append(res.Warnings,
			"warning: "+dir+" is on the same device as the node's data, and is lost with it; is its disk mounted?")
	}
	if board.IsInMemory(dir) {
		res.Warnings = append(res.Warnings, "warning: "+dir+" is in memory (tmpfs), so a reboot erases this backup")
	}
	return res, own, err
}

func backupProgress(p backup.Progress) string {
	text := fmt.Sprintf("%s added; partition %d of %d: %v", bytesText(p.Bytes), p.Done+1, p.All, p.Partition)
	if p.Offset >= p.End && p.Checked > 0 {
		return fmt.Sprintf("%s; %s checked", text, bytesText(p.Checked))
	}
	return fmt.Sprintf("%s at %d of %d", text, p.Offset, p.End)
}

func printBackup(c *cli.Context, dir string, res backup.Result) error {
	out := describeBackup(dir, res.Manifest)
	out.AddedBytes, out.Resumed = res.Added, res.Resumed
	out.Warnings, out.Kept = append(out.Warnings, res.Warnings...), append(out.Kept, res.Kept...)
	if c.Bool("json") {
		return printJSON(c.App.Writer, out)
	}
	text := fmt.Sprintf("backup in %s is complete: %v; %s of records added\n", dir, out, bytesText(res.Added))
	for _, k := range res.Kept {
		if k.Lacking > 0 {
			text += fmt.Sprintf("an earlier backup holds %s that the cluster lacks, and stays until you run: "+
				"edgectl put-back %s --lacking\n", units.Count(k.Lacking, "record"), shell.Word(k.Path))
			continue
		}
		text += fmt.Sprintf("an earlier backup stays until %s (%s): edged restore %s\n",
			k.Until.Local().Format(time.DateOnly), k.Why, shell.Word(k.Path))
	}
	_, err := fmt.Fprint(c.App.Writer, text)
	return err
}

func verifyBackup(c *cli.Context, dir string) error {
	b, err := backup.Open(dir)
	if err != nil {
		return err
	}
	out, bar, read := describeBackup(dir, &b.Manifest), newProgress(c), int64(0)
	err = b.Verify(func(n int64) error {
		read += n
		select {
		case <-bar.tick:
			bar.show("%s of %s checked", bytesText(read), bytesText(out.Bytes))
		default:
		}
		return c.Context.Err()
	})
	bar.stop()
	var damage *backup.DamageError
	if errors.As(err, &damage) {
		if now, err := backup.Open(dir); err == nil && now.Run != b.Run { // a run has ended meanwhile, and deleted old files
			return verifyBackup(c, dir)
		}
		return fmt.Errorf("%w; if the cluster still runs, edgectl backup repairs what it can", err)
	}
	if out.Verified = true; err != nil {
		return err
	}
	if c.Bool("json") {
		return printJSON(c.App.Writer, out)
	}
	_, err = fmt.Fprintf(c.App.Writer, "backup in %s is intact: %v\n", dir, out)
	return err
}
