package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"edged/client"
	"edged/internal/cluster/split"
	"edged/internal/data/putback"
	"edged/internal/data/stranded"
	"edged/internal/env"
	"edged/internal/history/keys"
	"edged/internal/mqtt/route"
	"edged/record"
	"edged/storage"
	"edged/transport/mqtt"
	"edged/units"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/urfave/cli/v2"
)

// putBackInput is what the DIR of put-back holds.
type putBackInput struct {
	dir      string
	isBackup bool
	sources  []putback.Source
	// unreadable is the error of the sets, logs or earlier backups that are missing from sources.
	unreadable error
	// stop and store are nil unless DIR belongs to a node that has stopped permanently.
	stop  *split.Stop
	store *storage.Store
}

func openPutBackInput(dir string) (*putBackInput, error) {
	info, err := os.Stat(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, &notFoundError{dir + " does not exist; name a backup, or the data-dir of edged"}
	}
	if err != nil {
		return nil, err
	}
	in := &putBackInput{dir: dir}
	isDataDir := false
	if info.IsDir() {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return nil, err
		}
		isDataDir = slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
			return e.Name() == "store" || e.Name() == stranded.Folder
		})
	}
	if isDataDir {
		in.sources, in.unreadable = putback.Sets(env.OnDisk(dir))
		in.unreadable = errors.Join(in.unreadable, in.openStore())
	} else {
		in.isBackup = true
		in.sources, in.unreadable = putback.Backups(dir, info.IsDir())
	}
	if len(in.sources) == 0 && in.unreadable != nil {
		return nil, errors.Join(in.unreadable, in.close())
	}
	return in, nil
}

// openStore adds the logs of a node that has stopped permanently.
func (in *putBackInput) openStore() (err error) {
	in.stop, err = split.Stopped(env.OnDisk(in.dir))
	if err != nil || in.stop == nil {
		return err
	}
	in.store, err = storage.Open(in.dir, vfs.Default, storage.Options{ReadOnly: true})
	if isDamage(err) {
		return fmt.Errorf("%w; `edgectl dump %s --topic NAME` prints the intact records", err, in.dir)
	}
	if err != nil {
		return openStopped(in.dir, err)
	}
	logs, err := putback.Stopped(in.store, in.stop)
	in.sources = append(in.sources, logs...)
	return err
}

func (in *putBackInput) close() error {
	if in.store == nil {
		return nil
	}
	return in.store.Close()
}

// selected returns the sources that --topic names.
func (in *putBackInput) selected(c *cli.Context, cl client.Admin) ([]putback.Source, error) {
	if !c.IsSet("topic") {
		return in.sources, nil
	}
	if !stranded.IsOwnersData(c.String("topic")) {
		return nil, &notFoundError{fmt.Sprintf("edged writes topic %s itself, so put-back leaves it out; "+
			"a backup's copy of it comes back only with `edged restore`", c.String("topic"))}
	}
	wanted := []string{c.String("topic")}
	filter := mqttFilter(c.String("topic"))
	if filter != "" {
		var err error
		wanted, err = logTopicsOfFilter(c, cl, filter)
		if err != nil {
			return nil, err
		}
	}
	var sources []putback.Source
	var others []string
	for _, source := range in.sources {
		source.Match = keys.Filter(filter)
		if slices.Contains(wanted, source.Topic) && !source.MatchesNothing() {
			sources = append(sources, source)
		} else {
			others = append(others, source.Topic)
		}
	}
	if len(sources) == 0 {
		slices.Sort(others)
		return nil, &notFoundError{fmt.Sprintf("%s has no records of topic %s to put back; its topics are: %s",
			in.dir, c.String("topic"), cmp.Or(strings.Join(slices.Compact(others), ", "), "none"))}
	}
	return sources, nil
}

// logTopicsOfFilter returns the log topics of an MQTT filter, also those that do not exist.
func logTopicsOfFilter(c *cli.Context, cl client.Admin, filter string) ([]string, error) {
	if err := mqtt.CheckFilter(filter); err != nil {
		return nil, usage(c, "%v", err)
	}
	ctx, cancel := requestContext(c)
	defer cancel()
	topics, err := route.Lookup.Call(ctx, cl, filter)
	if errors.Is(err, record.ErrUnsupported) || errors.Is(err, record.ErrForbidden) {
		return []string{mqtt.DefaultTopic}, nil
	}
	return topics, err
}

// discardSets deletes the sets of stranded records of a data directory, after it has asked.
func discardSets(c *cli.Context, dir string) error {
	if mqttFilter(c.String("topic")) != "" {
		return usage(c, "--discard deletes the stranded records of a whole log topic, such as %s", mqtt.DefaultTopic)
	}
	sets, unreadable := setsOf(dir, c.String("topic"))
	if len(sets) == 0 {
		return cmp.Or[error](unreadable, &notFoundError{dir + " has set no such records aside"})
	}
	var warnings []string
	var records int64
	for _, set := range sets {
		records += set.Records
		warnings = append(warnings,
			fmt.Sprintf("this deletes %v of topic %s, which the cluster may lack", set.Tally, set.Topic))
	}
	result := "would be discarded"
	if c.Bool("dry-run") {
		prompt(c).Warn(warnings...)
	} else {
		if err := confirmLoss(c, "Delete them?", warnings...); err != nil {
			return err
		}
		for _, set := range sets {
			if err := set.Remove(env.OnDisk(dir)); err != nil {
				return err
			}
		}
		result = "discarded"
	}
	if c.Bool("json") {
		return errors.Join(unreadable, printJSON(c.App.Writer, discardJSON{c.Bool("dry-run"), records}))
	}
	_, err := fmt.Fprintln(c.App.Writer, units.Count(records, "stranded record"), result)
	return errors.Join(unreadable, err)
}

// discardJSON is the output of `put-back --discard --json`.
type discardJSON struct {
	DryRun    bool  `json:"dry_run"`
	Discarded int64 `json:"discarded"`
}

// setsOf returns the sets of a topic in a data directory, or all sets if the topic is empty.
func setsOf(dir, topic string) ([]stranded.Set, error) {
	sets, err := stranded.List(env.OnDisk(dir))
	return slices.DeleteFunc(sets, func(s stranded.Set) bool { return topic != "" && s.Topic != topic }), err
}
