package edgectl

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"edged/client"
	"edged/internal/progress"
	"edged/record"
	"edged/transport/wire"
	"edged/units"

	"github.com/urfave/cli/v2"
)

// upstreamGroup is the consumer group that holds the upstream checkpoint of each partition.
const upstreamGroup = "edged-upstream"

// upstreamWatch is how long upstream watches to find the rate.
const upstreamWatch = 2 * time.Second

// upstreamTestTimeout leaves room for the timeouts of forwarding, so that the test of a slow link has the same result.
const upstreamTestTimeout = 55 * time.Second

const upstreamHelp = `Topics with the setting upstream are forwarded to the Kafka cluster that is set
by edged --upstream. This command watches them for two seconds. It prints how
many records are waiting, and how long they will take at the current rate.
With edged --upstream-every, records wait for the next interval.
For each MQTT bridge it prints the node that holds it, and its backlog.`

func upstreamCommand() *cli.Command {
	status := described(leaf("status", "", "show how far the other Kafka cluster and the MQTT bridges are behind (the same as edgectl upstream)", nil, showUpstream), upstreamHelp)
	cmd := group("upstream", "show, test and pause what is forwarded to another Kafka cluster or MQTT broker", status,
		leaf("test", "", "try to connect from each node, and look for the topics", nil, testUpstream),
		leaf("reset", "[TOPIC]", "continue forwarding a topic, or a bridge, at another position", append(resetFlags(), bridgeFlag(), yesFlag()), resetUpstream),
		leaf("pause", "[TOPIC…]", "stop forwarding the named topics, or all topics and bridges; their records wait here",
			[]cli.Flag{bridgeFlag()}, func(c *cli.Context) error { return pauseUpstream(c, true) }),
		leaf("resume", "[TOPIC…]", "continue forwarding where it was paused",
			[]cli.Flag{bridgeFlag()}, func(c *cli.Context) error { return pauseUpstream(c, false) }),
		leaf("skip", "TOPIC", "set aside the waiting messages of an MQTT topic that a bridge has parked",
			[]cli.Flag{bridgeFlag(), yesFlag()}, skipParked),
	)
	cmd.Action = status.Action
	return cmd
}

// upstreamTopic is one topic that goes upstream, or that comes from there.
type upstreamTopic struct {
	Topic    string `json:"topic"`
	Upstream string `json:"upstream"`
	Behind   int64  `json:"behind"` // records that have not arrived, as far as this is known
	From     string `json:"from,omitempty"`
	Paused   bool   `json:"paused,omitempty"`
	Unknown  bool   `json:"behind_unknown,omitempty"` // more may wait upstream
	Problem  string `json:"problem,omitempty"`        // of the first partition whose last attempt has failed

	partitions int
}

// upstreamState is the shape of upstream --json.
type upstreamState struct {
	Topics []upstreamTopic `json:"topics"`
	Behind int64           `json:"behind"`
	// Held counts the offsets from the first open transaction of each partition on. They are not in Behind.
	Held int64 `json:"held_by_transactions,omitempty"`
	// Rate is how many records have arrived in a second.
	Rate float64 `json:"records_per_second"`
	// Seconds until everything has arrived at this rate, with what is written meanwhile; -1: never.
	Seconds int64 `json:"seconds"`
	// DiskSeconds until the first disk is full if nothing arrives, by what was written lately; -1: not known, or never.
	DiskSeconds int64 `json:"disk_full_seconds"`
	// ClosedSeconds until upstream-hours allows a connection.
	ClosedSeconds int64 `json:"closed_seconds,omitempty"`

	Bridges []upstreamBridge `json:"bridges,omitempty"`

	written int64 // until now, of all partitions
}

func showUpstream(c *cli.Context) error {
	return withAdmin(c, func(ctx context.Context, cl client.Admin) error {
		began := time.Now()
		first, err := sampleUpstream(ctx, cl)
		if err != nil {
			return err
		}
		now := first
		if first.Behind > 0 {
			if !progress.Sleep(ctx, upstreamWatch) {
				return ctx.Err()
			}
			if now, err = sampleUpstream(ctx, cl); err != nil {
				return err
			}
		}
		now.estimate(first, time.Since(began))
		now.addWorkers(askUpstreamWorkers(ctx, cl))
		if now.DiskSeconds = -1; now.Seconds < 0 {
			now.DiskSeconds = diskFull(ctx, cl)
		}
		if now.Bridges, err = askBridges(ctx, cl); err != nil {
			return err
		}
		if c.Bool("json") {
			return printJSON(c.App.Writer, now)
		}
		_, err = fmt.Fprintln(c.App.Writer, now.withBridges())
		return err
	})
}

// diskFull returns in how many seconds the first disk of a node is full, -1 if none can tell.
func diskFull(ctx context.Context, cl client.Admin) int64 {
	md, err := cl.Metadata(ctx, []string{})
	if err != nil {
		return -1
	}
	left := make([]int64, len(md.Nodes))
	each(len(left), func(i int) {
		d, err := cl.DescribeNode(ctx, md.Nodes[i].ID)
		if left[i] = math.MaxInt64; err == nil && d.Device.WrittenPerDay > 0 && d.DiskFree > 0 {
			recordBytes := float64(d.Device.WrittenPerDay) * 100 / float64(max(d.Device.Amplification, 100)) // the bytes of records among the writes
			left[i] = int64(float64(d.DiskFree) / recordBytes * 24 * 3600)
		}
	})
	if first := slices.Min(left); first < math.MaxInt64 {
		return first
	}
	return -1
}

// sampleUpstream asks for the ends of all topics that go upstream, and for what has arrived.
func sampleUpstream(ctx context.Context, cl client.Admin) (s upstreamState, err error) {
	s.Topics = []upstreamTopic{}
	md, err := describeTopics(ctx, cl, nil)
	if err != nil {
		return s, err
	}
	group, err := cl.Group(ctx, upstreamGroup)
	if err != nil && !errors.Is(err, record.ErrUnknownGroup) && !errors.Is(err, record.ErrUnsupported) {
		return s, err
	}
	arrived := map[record.TopicPartition]record.Offset{}
	for _, t := range group.Offsets {
		for _, p := range t.Partitions {
			arrived[record.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p.Offset
		}
	}
	for _, t := range md.Topics {
		topic := upstreamTopic{Topic: t.Name, Upstream: t.Configs["upstream"], From: t.Configs["upstream.from"], Paused: t.Configs["upstream.paused"] == "true"}
		if topic.partitions = len(t.Partitions); topic.Upstream == "" {
			if topic.From != "" {
				s.Topics = append(s.Topics, topic)
			}
			continue
		}
		for _, p := range t.Partitions {
			at, err := cl.OffsetsFrom(ctx, t.Name, p.Partition, arrived[record.TopicPartition{Topic: t.Name, Partition: p.Partition}])
			if err != nil {
				return s, fmt.Errorf("%s/%d: %w", t.Name, p.Partition, err)
			}
			topic.Behind += at.Records
			s.written += int64(at.HighWatermark)
			s.Held += at.Unstable
		}
		s.Topics, s.Behind = append(s.Topics, topic), s.Behind+topic.Behind
	}
	return s, nil
}

// estimate computes the rate since an earlier sample, and the time that the backlog will take.
func (s *upstreamState) estimate(first upstreamState, passed time.Duration) {
	shrinks := float64(first.Behind-s.Behind) / passed.Seconds()
	s.Rate = shrinks + float64(s.written-first.written)/passed.Seconds()
	switch {
	case s.Behind == 0:
	case shrinks <= 0:
		s.Seconds = -1
	default:
		s.Seconds = int64(float64(s.Behind)/shrinks) + 1
	}
}

func (s upstreamState) String() string {
	sent, paused := 0, 0
	for _, t := range s.Topics {
		if t.From == "" {
			sent++
		}
		if t.Paused {
			paused++
		}
	}
	text := s.behind(sent)
	if s.Seconds < 0 && s.DiskSeconds >= 0 {
		text += fmt.Sprintf("; a disk is full in about %s", ageText(time.Duration(s.DiskSeconds)*time.Second))
	}
	if text += s.workerLines(); sent == 0 && len(s.Topics) > 0 { // all topics come from upstream
		text = strings.TrimPrefix(s.workerLines(), "\n")
	}
	if s.Held > 0 {
		text += fmt.Sprintf("\nopen transactions hold back up to %s; `edgectl transaction list --open` shows them",
			units.Count(s.Held, "record"))
	}
	if paused > 0 {
		text += fmt.Sprintf("\n%s paused; `edgectl upstream resume` goes on", units.Count(paused, "topic"))
	}
	return text
}

// behind says how much of a number of topics waits.
func (s upstreamState) behind(topics int) string {
	behind := units.Count(s.Behind, "record") + " of " + units.Count(topics, "topic")
	switch {
	case topics == 0:
		return "no topic goes upstream; `edgectl topic alter TOPIC --config upstream=NAME` forwards one to the upstream topic NAME"
	case s.Behind == 0 && s.Held > 0:
		return "the records before the open transactions have arrived upstream, of " + units.Count(topics, "topic")
	case s.Behind == 0:
		return "everything has arrived upstream, of " + units.Count(topics, "topic")
	case s.Rate <= 0:
		return behind + " wait to go upstream, and none has arrived in the last two seconds; " +
			"a large batch can take longer, upstream-every holds records back if it is set, and `edgectl events` names any fault"
	case s.Seconds < 0:
		return fmt.Sprintf("%s wait to go upstream; %.0f arrive in a second, but no fewer are written", behind, s.Rate)
	}
	return fmt.Sprintf("%s wait to go upstream; at this rate all have arrived in %v", behind, time.Duration(s.Seconds)*time.Second)
}

// upstreamCheck is the result of one connection test by a node.
type upstreamCheck struct {
	Node    string `json:"node"`
	Place   string `json:"place"`
	Problem string `json:"problem"`
}

func testUpstream(c *cli.Context) error {
	return withAdmin(c, func(ctx context.Context, cl client.Admin) error {
		md, err := cl.Metadata(ctx, []string{})
		if err != nil {
			return err
		}
		if !c.IsSet("timeout") {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(c.Context, upstreamTestTimeout)
			defer cancel()
		}
		names := namesOf(md.Nodes)
		found := make([][]upstreamCheck, len(md.Nodes))
		each(len(md.Nodes), func(i int) {
			n := md.Nodes[i]
			if !n.Alive {
				return
			}
			all, err := cl.Upstream(ctx, n.ID)
			if err != nil {
				found[i] = []upstreamCheck{{names.of(n.ID), "", oneLine(err)}}
			}
			for _, r := range all {
				found[i] = append(found[i], upstreamCheck{names.of(n.ID), r.Addr, r.Problem})
			}
		})
		checks := slices.Concat(found...)
		for i, n := range md.Nodes {
			if n.Alive && !slices.ContainsFunc(found[i], isKafkaCheck) && slices.ContainsFunc(checks, isKafkaCheck) {
				checks = append(checks, upstreamCheck{names.of(n.ID), "", "its setting upstream names no broker; set it on every node"})
			}
		}
		if c.Bool("json") {
			err = printJSON(c.App.Writer, append([]upstreamCheck{}, checks...))
		} else {
			if len(checks) == 0 {
				return done(c, "no node has the setting upstream or a bridge, so nothing leaves this cluster")
			}
			t := newTable("NODE", "BROKER OR TOPIC", "FOUND")
			for _, ch := range checks {
				found := ch.Problem
				if found == "" {
					found = "ok"
				}
				t.row(ch.Node, orDash(ch.Place), found)
			}
			err = t.print(c.App.Writer)
		}
		warnOfBridges(ctx, c, cl)
		if err == nil && slices.ContainsFunc(checks, func(ch upstreamCheck) bool { return ch.Problem != "" }) {
			return errUpstreamFaults
		}
		return err
	})
}

var errUpstreamFaults = errors.New("not everything is there")

// pauseUpstream changes whether topics are forwarded.
func pauseUpstream(c *cli.Context, pause bool) error {
	return withAdmin(c, func(ctx context.Context, cl client.Admin) error {
		word := "forwarded again"
		if pause {
			word = "paused"
		}
		if c.IsSet("bridge") && c.NArg() > 0 {
			return usage(c, "name topics or --bridge, not both")
		}
		bridges, err := pauseBridges(ctx, c, cl, pause)
		if err != nil {
			return err
		} else if c.IsSet("bridge") {
			return done(c, "bridge %s %s", c.String("bridge"), word)
		}
		md, err := describeTopics(ctx, cl, c.Args().Slice())
		if err != nil {
			return err
		}
		changed := 0
		for _, t := range md.Topics {
			if t.Configs["upstream"] == "" && t.Configs["upstream.from"] == "" {
				continue
			}
			if err := cl.AlterTopic(ctx, wire.AlterTopicRequest{Name: t.Name, Set: map[string]string{"upstream.paused": strconv.FormatBool(pause)}}); err != nil {
				return about("topic", t.Name, err)
			}
			if pause || t.Configs["upstream.paused"] == "true" {
				changed++
			}
		}
		if bridges > 0 {
			return done(c, "%s and %s %s", units.Count(changed, "topic"), units.Count(bridges, "bridge"), word)
		}
		return done(c, "%s %s", units.Count(changed, "topic"), word)
	})
}
