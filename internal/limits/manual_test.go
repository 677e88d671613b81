package limits_test

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"text/template"
	"time"

	"edged/internal/coordinator/consumergroup"
	"edged/internal/limits"
	"edged/node/config"
	"edged/node/metadata"
	"edged/partition"
	"edged/record"
	"edged/test/kit/manual"
)

// count writes a number with a comma before each three digits.
func count(n int64) string {
	if n < 1000 {
		return strconv.FormatInt(n, 10)
	}
	return fmt.Sprintf("%s,%03d", count(n/1000), n%1000)
}

func mebibytes(n int64) string { return fmt.Sprintf("%g MiB", float64(n)/(1<<20)) }

// size writes a number of bytes in the largest unit that divides it.
func size(n int64) string {
	units := []string{"bytes", "KiB", "MiB", "GiB"}
	for len(units) > 1 && n%1024 == 0 {
		n /= 1024
		units = units[1:]
	}
	return count(n) + " " + units[0]
}

// duration writes a time in the largest unit of which it is a multiple.
func duration(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d > day && d%day == 0:
		return fmt.Sprintf("%d days", d/day)
	case d > time.Minute && d%time.Minute == 0:
		return fmt.Sprintf("%d minutes", d/time.Minute)
	}
	return fmt.Sprintf("%g s", d.Seconds())
}

// sizes returns the text of each limit's default.
func sizes() map[limits.Name]string {
	const byMemory = "follows [the memory](#memory)"
	defaults := config.Default()
	all := map[limits.Name]string{
		limits.RetainedMessages: count(int64(defaults.MQTTMaxRetained)),
		limits.RetainedBytes:    strings.Replace(defaults.MQTTMaxRetainedBytes, "MiB", " MiB", 1),
		limits.RetainedMemory:   byMemory,
		limits.Sessions:         count(int64(defaults.MQTTMaxSessions)),
		limits.SessionMemory:    byMemory,
		limits.Groups:           count(consumergroup.MaxGroups) + " on each coordinator",
		limits.GroupBytes:       mebibytes(consumergroup.MaxStateBytes) + " on each coordinator",
		limits.Topics:           count(metadata.MaxTopics),
		limits.Partitions:       count(metadata.MaxPartitions),
		limits.Replicas:         count(metadata.MaxReplicasPerNode) + " on each node",
		limits.Nodes:            count(metadata.MaxNodes) + ", with the replaced nodes",
		limits.Tombstones:       count(metadata.MaxTombstones) + " replicas that absent nodes must still delete",
	}
	for _, use := range metadata.New(record.KnownFeatures).Picture().PolicyUses() {
		all[use.Name] = count(use.Room)
		if use.Name == limits.UserBytes {
			all[use.Name] = mebibytes(use.Room)
		}
	}
	return all
}

func TestManual(t *testing.T) {
	var stored strings.Builder
	sizeOf := sizes()
	for _, l := range limits.Table {
		if sizeOf[l.Name] == "" {
			t.Errorf("the limit %s has no size", l.Name)
		}
		room := "`" + l.Command + "`"
		if l.Setting != "" {
			room += ", or a higher `" + l.Setting + "`"
		}
		fmt.Fprintf(&stored, "| `%s` | %s | %s | %s |\n", l.Name, sizeOf[l.Name], l.Refusal, room)
	}
	root := moduleRoot(t)
	code := readConstants(t, root)
	layout := template.Must(template.New("limits.tmpl").Funcs(template.FuncMap{
		"count":    func(expr string) string { return count(code.value(expr)) },
		"bytes":    func(expr string) string { return size(code.value(expr)) },
		"duration": func(expr string) string { return duration(time.Duration(code.value(expr))) },
	}).ParseFiles("testdata/limits.tmpl"))
	var page bytes.Buffer
	err := layout.Option("missingkey=error").Execute(&page, map[string]string{
		"Stored":    stored.String(),
		"Aliases":   count(int64(config.Default().MQTTMaxTopicAlias)),
		"Filters":   count(int64(config.Default().MQTTMaxFilters)),
		"Producers": count(int64(partition.DefaultLimits().Producers)),
	})
	if err != nil {
		t.Fatal(err)
	}
	manual.GoldenFile(t, filepath.Join(root, "docs/reference/limits.md"), page.Bytes())
}
