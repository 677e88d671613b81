package limits_test

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"edged/consumergroup"
	"edged/internal/base/limits"
	"edged/internal/dev/manual"
	"edged/metadata"
	"edged/node/config"
)

// pageHead and pageFoot have an apostrophe pair in place of each backquote.
const pageHead = `<!-- A test of internal/base/limits makes this page from the code; make docs writes it. -->
# Limits of a site

From 80 % of a limit on what a site stores, the page, ''edgectl status'', ''top'' and ''doctor'' show the
[finding](findings.md) ''near_limit''. The [gauge](metrics.md) ''edged_limit_used_ratio'' has each share, and the alert
''EdgedLimitNear'' fires after ten minutes.

A healthy site may stay at 80 %. So the finding changes no exit code, ''well'' stays true in JSON, and the row of
''edgectl status'' begins with ''limit'', not with ''problem''.

| label ''limit'' | what it counts | limit | at 100 % | what makes room |
|---|---|---|---|---|
`

const pageFoot = `
## Where 100 % is

A share counts from where refusals can begin. It may exceed 100 %, because a reserve remains for other clients, or for
topics that you create yourself.

- Groups and their offsets count against seven eighths of the limit, which is
  [what one client may fill](kafka.md#limits). The memory for MQTT sessions has such a part too.
- With ''kafka-auto-create'', topics, partitions and replicas count up to where auto-creation stops: 400 below the
  limit, less what the nodes may create at once. The cluster's own topics count too.
- Users and rules count against the limits in the table, to which a cluster grows by itself.
- A request that needs more than the free room is refused before 100 %, such as a large message or a topic with many
  partitions.
- Nodes may differ in their settings, memory and coordinators. The finding and the alert follow the fullest node.

Connections, and stores that forget old entries in place of refusing new ones, have no warning. A node of 0.10 reports
no share, and ''edgectl'' of 0.10 shows no warning.
`

var thousands = regexp.MustCompile(`(\d)(\d{3})$`)

func count(n int64) string { return thousands.ReplaceAllString(strconv.FormatInt(n, 10), "$1,$2") }

func mebibytes(n int64) string { return fmt.Sprintf("%g MiB", float64(n)/(1<<20)) }

// sizes returns the text of each limit's default.
func sizes() map[limits.Name]string {
	const byMemory = "follows [the memory](board.md#memory)"
	defaults := config.Default()
	all := map[limits.Name]string{
		limits.RetainedMessages: count(int64(defaults.MQTTMaxRetained)),
		limits.RetainedBytes:    strings.Replace(defaults.MQTTMaxRetainedBytes, "MiB", " MiB", 1),
		limits.RetainedMemory:   byMemory,
		limits.Sessions:         count(int64(defaults.MQTTMaxSessions)),
		limits.SessionMemory:    byMemory,
		limits.Groups:           count(consumergroup.MaxGroups),
		limits.GroupBytes:       mebibytes(consumergroup.MaxStateBytes),
		limits.Topics:           count(metadata.MaxTopics),
		limits.Partitions:       count(metadata.MaxPartitions),
		limits.Replicas:         count(metadata.MaxReplicasPerNode),
	}
	for _, use := range metadata.New().Picture().PolicyUses() {
		all[use.Name] = count(use.Room)
		if use.Name == limits.UserBytes {
			all[use.Name] = mebibytes(use.Room)
		}
	}
	return all
}

func TestManual(t *testing.T) {
	page, sizeOf := pageHead, sizes()
	for _, l := range limits.Table {
		if sizeOf[l.Name] == "" {
			t.Errorf("the limit %s has no size", l.Name)
		}
		room := "''" + l.Command + "''"
		if l.Setting != "" {
			room += ", or a higher ''" + l.Setting + "''"
		}
		page += fmt.Sprintf("| ''%s'' | %s | %s | %s | %s |\n", l.Name, l.What, sizeOf[l.Name], l.Refusal, room)
	}
	page = strings.ReplaceAll(page+pageFoot, "''", "`")
	manual.GoldenFile(t, "../../../docs/reference/limits.md", []byte(page))
}
