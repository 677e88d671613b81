package restore

import (
	"edged/mqtt"
	"fmt"
	"strings"
	"time"

	"edged/metadata"
	"edged/units"
)

// The report of a restore is a list of lines. The node makes events of them, and reads from them what is paused.
const (
	reportHead   = "edged restore has restored "
	pausedText   = " is paused since the restore, because it may repeat old messages; run `edgectl upstream resume "
	bridgePrefix = "--bridge "
)

func (r *run) report() []string {
	p := r.picture
	topics := 0
	for name := range r.logs {
		if !strings.HasPrefix(name, "__") {
			topics++
		}
	}
	lines := []string{
		fmt.Sprintf("%sthe backup of %s: %s, %s, %s, %s", reportHead, r.backup.Time.UTC().Format(time.DateTime+" MST"),
			units.Count(topics, "topic"), units.Count(len(p.Policy().Users), "user"), units.Count(r.sessions, "MQTT session"),
			units.Count(r.retained, "retained message")),
		fmt.Sprintf("all records keep their offsets; new records begin about %d million offsets later, so that no reader skips them",
			r.resumeAt(0)/1_000_000),
	}
	if r.now.Before(r.backup.Time) {
		lines = append(lines, "this machine's clock is before the time of the backup; if the backup was restored before, "+
			"set the clock and restore again, or running consumers may skip new records")
	}
	if r.sessions > 0 {
		lines = append(lines, "MQTT sessions keep their subscriptions and get only new messages; their queued messages and wills are not sent")
	}
	paused := func(what, argument string) {
		lines = append(lines, what+pausedText+argument+"`, or first skip them with `edgectl upstream reset "+argument+" --to end`")
	}
	for _, t := range p.Topics() {
		if t.Configs.UpstreamPaused && t.Configs.Upstream+t.Configs.UpstreamFrom != "" {
			paused("the upstream of topic "+t.Name, t.Name)
		}
	}
	for _, b := range p.Bridges() {
		paused("bridge "+b.Name, bridgePrefix+b.Name)
	}
	return append(lines, r.losses...)
}

// reportLoss notes what the partition that was read last has lost.
func (r *run) reportLoss(topic string, partition int) {
	if r.lost == 0 {
		return
	}
	line := fmt.Sprintf("%s/%d lacks the records of %s, which are damaged in the backup", topic, partition, units.Count(r.lost, "offset"))
	if topic == mqtt.StateTopic {
		line += "; MQTT sessions and retained messages may be missing or outdated"
	}
	r.losses = append(r.losses, line)
}

// IsReport reports whether the lines of storage.RepairReport come from a restore.
func IsReport(lines []string) bool { return len(lines) > 0 && strings.HasPrefix(lines[0], reportHead) }

// StillPaused reports whether a line of the report names a topic or a bridge that is paused.
func StillPaused(line string, p *metadata.Picture) bool {
	_, rest, found := strings.Cut(line, pausedText)
	argument, _, _ := strings.Cut(rest, "`")
	if name, ok := strings.CutPrefix(argument, bridgePrefix); ok {
		return p.Bridge(name) != nil && p.Bridge(name).Paused
	}
	return found && p.Topic(argument) != nil && p.Topic(argument).Configs.UpstreamPaused
}
