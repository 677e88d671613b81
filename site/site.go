// Package site is the health report of a cluster: a one-sentence summary with advice, and the facts behind it. The
// status page and edgectl top both show it.
package site

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"edged/client"
	"edged/record"
	"edged/transport/wire"
)

// Limits of a Site. The page shows no more, and each group costs a request.
const (
	maxGroups = 20
	maxEvents = 20
	// maxConcurrentRequests limits the concurrent requests to nodes.
	maxConcurrentRequests = 8
	// describeTimeout is the timeout of one DescribeNode request.
	describeTimeout = time.Second
)

// Site is the health report of a cluster at one moment.
type Site struct {
	Well     bool      `json:"well"`
	Sentence string    `json:"sentence"` // whether all is well, and if not what to do
	More     []string  `json:"more"`     // what else is wrong
	Cluster  string    `json:"cluster"`
	Nodes    []Node    `json:"nodes"`
	Topics   []Topic   `json:"topics"`
	Groups   []Group   `json:"groups"`
	Events   []Event   `json:"events"`        // of the node that answers, newest first
	Pair     wire.Pair `json:"pair,omitzero"` // of a cluster in which two nodes hold the records
}

// Node is one machine.
type Node struct {
	Name      string   `json:"name"`
	ID        int32    `json:"id"`
	Up        bool     `json:"up"`
	Away      int64    `json:"away_s"` // seconds; -1: not seen since the answering node started
	Leads     int32    `json:"leads"`
	DiskFree  int64    `json:"disk_free_bytes"` // -1: not known, as in the next three
	DiskTotal int64    `json:"disk_total_bytes"`
	DiskDays  int64    `json:"disk_wear_days"`
	Memory    int64    `json:"memory_bytes"`
	Clock     bool     `json:"clock_trusted"`
	Version   string   `json:"version"`
	Problems  []string `json:"problems"`
	Witness   bool     `json:"witness,omitempty"` // it votes and holds no records
}

// Topic is one topic. Records counts what is stored, End all that was ever written.
type Topic struct {
	Name       string `json:"name"`
	Partitions int    `json:"partitions"`
	Records    int64  `json:"records"`
	End        int64  `json:"end"`
	// SizeLimit is retention.bytes of all partitions together; 0: none.
	SizeLimit int64 `json:"size_limit_bytes,omitempty"`
	Stored
}

// Group is a consumer group. Lag counts the records that it has not read.
type Group struct {
	Name    string `json:"name"`
	State   string `json:"state"`
	Members int32  `json:"members"`
	Lag     int64  `json:"lag"`
	// ConsumerProtocol is set if the group uses the protocol of KIP-848.
	ConsumerProtocol bool `json:"consumer_protocol,omitempty"`
}

// Event is something that happened.
type Event struct {
	At   time.Time `json:"at"`
	Kind string    `json:"kind"`
	Text string    `json:"text"`
}

// Look collects the health report. A node that does not answer is described from the metadata.
func Look(ctx context.Context, a client.Admin) (*Site, error) {
	st, err := a.Status(ctx)
	if err != nil {
		return nil, err
	}
	md, err := a.Metadata(ctx, nil)
	if err != nil {
		return nil, err
	}
	s := &Site{Cluster: st.Cluster, More: []string{}, Topics: []Topic{}, Groups: []Group{}, Events: []Event{}}
	names := nodeNameReplacer(md.Nodes)
	s.Nodes = make([]Node, len(md.Nodes))
	described := make([]wire.NodeDescription, len(md.Nodes))
	var asked errgroup.Group
	asked.SetLimit(maxConcurrentRequests)
	var held []Stored
	asked.Go(func() error { held = Measure(ctx, a, md.Topics); return nil })
	for i, n := range md.Nodes {
		asked.Go(func() error { s.Nodes[i], described[i] = describe(ctx, a, n, names); return nil })
	}
	_ = asked.Wait() // the goroutines return no errors
	slices.SortFunc(s.Nodes, func(a, b Node) int { return strings.Compare(a.Name, b.Name) })
	ends := map[record.TopicPartition]record.Offset{}
	for i, t := range md.Topics {
		topic := Topic{Name: t.Name, Partitions: len(t.Partitions), SizeLimit: sizeLimit(t), Stored: held[i]}
		var stored []span
		for _, p := range t.Partitions {
			if p.HighWatermark >= 0 {
				topic.End += int64(p.HighWatermark)
				tp := record.TopicPartition{Topic: t.Name, Partition: p.Partition}
				stored, ends[tp] = append(stored, span{tp, p.LogStart, p.HighWatermark}), p.HighWatermark
			}
		}
		topic.Records = countRecords(ctx, a, stored)
		s.Topics = append(s.Topics, topic)
	}
	slices.SortFunc(s.Topics, func(a, b Topic) int { return strings.Compare(a.Name, b.Name) })
	s.groups(ctx, a, ends)
	if events, err := allEvents(ctx, a); err == nil {
		slices.Reverse(events)
		for _, e := range events[:min(len(events), maxEvents)] {
			s.Events = append(s.Events, Event{e.At, e.Kind, names.Replace(e.Text)})
		}
	}
	st.Pair = CheckPair(st.Pair, md.Nodes, described)
	s.Pair = st.Pair
	s.summarize(st, md, described)
	return s, nil
}

// span is the offsets of a partition from one on, up to its end.
type span struct {
	tp        record.TopicPartition
	from, end record.Offset
}

// countRecords adds up spans, without the gaps of a restore or a recovery.
func countRecords(ctx context.Context, a client.Admin, spans []span) int64 {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	var sum atomic.Int64
	var asked errgroup.Group
	asked.SetLimit(maxConcurrentRequests)
	for _, s := range spans {
		asked.Go(func() error { sum.Add(a.Distance(ctx, s.tp, s.from, s.end)); return nil })
	}
	_ = asked.Wait() // the goroutines return no errors
	return sum.Load()
}

// sizeLimit returns how many bytes retention leaves of a topic, 0 if it does not delete by size.
func sizeLimit(t wire.Topic) int64 {
	each, err := strconv.ParseInt(t.Configs["retention.bytes"], 10, 64)
	count := int64(len(t.Partitions))
	if err != nil || each < 0 || t.Configs["cleanup.policy"] == "compact" || count > 0 && each > math.MaxInt64/count {
		return 0
	}
	return each * count
}

// allEvents returns the events of the node that answers, oldest first.
func allEvents(ctx context.Context, a client.Admin) ([]wire.NodeEvent, error) {
	req := wire.EventsRequest{Node: record.NoNode}
	var all []wire.NodeEvent
	for {
		page, err := a.Events(ctx, req)
		if all = append(all, page...); err != nil || len(page) < wire.MaxEvents {
			return all, err
		}
		req.After = page[len(page)-1].Seq
	}
}

// nodeNameReplacer returns a replacer from node ids in texts to node names, for the names that are unique.
func nodeNameReplacer(nodes []wire.Node) *strings.Replacer {
	times := map[string]int{}
	for _, n := range nodes {
		times[n.Name]++
	}
	var pairs []string
	for _, n := range nodes {
		if times[n.Name] == 1 && n.Name != "" {
			number := "node " + n.ID.String()
			pairs = append(pairs, fmt.Sprintf("%s (%s)", number, n.Name), n.Name, number, n.Name)
		}
	}
	return strings.NewReplacer(pairs...)
}

// describe asks a node for its state.
func describe(ctx context.Context, a client.Admin, n wire.Node, names *strings.Replacer) (Node, wire.NodeDescription) {
	out := Node{
		Name: cmp.Or(n.Name, n.ID.String()), ID: int32(n.ID), Up: n.Alive, Away: n.AwayMs / 1000, Leads: n.Leaders, Version: n.Version,
		DiskFree: -1, DiskTotal: -1, DiskDays: -1, Memory: -1, Clock: true, Problems: []string{}, Witness: n.Witness,
	}
	if !n.Alive {
		return out, wire.NodeDescription{}
	}
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	d, err := a.DescribeNode(ctx, n.ID)
	if err != nil {
		if !errors.Is(err, record.ErrForbidden) {
			out.Problems = append(out.Problems, "it did not report its state in time; if that lasts, run: edgectl doctor")
		}
		return out, wire.NodeDescription{}
	}
	out.DiskFree, out.DiskTotal, out.DiskDays = d.DiskFree, d.Device.DiskTotal, d.Device.WearDays
	out.Memory, out.Clock = d.Device.MemoryUsed, d.Device.ClockTrusted
	if d.Device.DiskLow {
		out.Problems = append(out.Problems, "its disk is full, and it accepts no records")
	}
	if d.Device.DiskStalledMs > 0 {
		out.Problems = append(out.Problems, fmt.Sprintf("its disk has not answered for %v", shortDuration(time.Duration(d.Device.DiskStalledMs)*time.Millisecond)))
	}
	for _, p := range d.Problems {
		out.Problems = append(out.Problems, names.Replace(p))
	}
	return out, d
}

func (s *Site) groups(ctx context.Context, a client.Admin, ends map[record.TopicPartition]record.Offset) {
	// A node that has just frozen still counts as alive, and would take all the time of the report.
	ctx, cancel := context.WithTimeout(ctx, 2*describeTimeout)
	defer cancel()
	listed, err := a.Groups(ctx)
	if err != nil {
		return // an election is running; the next report has the groups
	}
	for _, g := range listed[:min(len(listed), maxGroups)] {
		out := Group{Name: g.Group, State: g.State, Members: g.Members, ConsumerProtocol: g.ConsumerProtocol}
		d, err := a.Group(ctx, g.Group)
		if err != nil {
			continue
		}
		var unread []span
		for _, t := range d.Offsets {
			for _, p := range t.Partitions {
				tp := record.TopicPartition{Topic: t.Topic, Partition: p.Partition}
				if end, ok := ends[tp]; ok && p.Offset >= 0 {
					unread = append(unread, span{tp, p.Offset, end})
				}
			}
		}
		out.Lag = countRecords(ctx, a, unread)
		s.Groups = append(s.Groups, out)
	}
}

// summarize sets the summary sentence. Problems that lose records or block writers come first.
func (s *Site) summarize(st wire.Status, md wire.Metadata, described []wire.NodeDescription) {
	var all []string
	say := func(format string, args ...any) { all = append(all, fmt.Sprintf(format, args...)) }
	if st.Pair.Text != "" && !st.Pair.Well {
		say("%s", st.Pair.Text)
	}
	before := len(all)
	var away []Node
	for _, n := range s.Nodes {
		switch {
		case n.Up:
		case explained(described, record.NodeID(n.ID)): // starting it would not help
		case connectedWith(described, record.NodeID(n.ID)):
			say("%s runs, but has no connection with the node that answers. Check the network between the two.", n.Name)
		default:
			away = append(away, n)
		}
	}
	if st.Leaderless > 0 && len(all) > before && len(away) == 0 {
		say("%s no leader that the answering node reaches.", count(int(st.Leaderless), "partition has", "partitions have"))
	} else if st.Leaderless > 0 {
		say("%s without a leader: nobody can write to %s. %s", count(int(st.Leaderless), "partition is", "partitions are"),
			pronoun(int(st.Leaderless)), leaderlessAdvice(away))
	}
	for _, n := range away {
		if st.Leaderless > 0 || st.Pair.Text != "" && st.MetadataLeader == record.NoNode {
			say("%s has been away%s.", n.Name, sinceText(n.Away))
			continue
		}
		say("%s has been away%s. Nothing is lost. Check that it is running and reachable; "+
			"if it is permanently lost, run: edgectl node remove %s", n.Name, sinceText(n.Away), n.Name)
	}
	for _, n := range s.Nodes {
		for _, p := range n.Problems {
			say("%s: %s", n.Name, p)
		}
	}
	all = append(all, replicaFindings(st, md, len(all) > before)...)
	if text, do := OpenPorts(described); text != "" {
		say("Warning: %s; %s", text, do)
	}
	if len(all) == 0 {
		s.Well = true
		topics := count(len(withoutInternal(s.Topics)), "topic", "topics")
		all = []string{fmt.Sprintf("All is well: %s, %s.", count(len(s.Nodes), "node", "nodes"), topics)}
		all[0] = strings.TrimSpace(all[0] + " " + st.Pair.Text)
	}
	s.Sentence, s.More = all[0], append(s.More, all[1:]...)
}

// explained reports whether a node lists the reason for another's absence among its problems.
func explained(nodes []wire.NodeDescription, id record.NodeID) bool {
	return slices.ContainsFunc(nodes, func(d wire.NodeDescription) bool {
		return slices.ContainsFunc(d.Peers, func(p wire.PeerStatus) bool { return p.ID == id && slices.Contains(d.Problems, p.Problem) })
	})
}

// connectedWith reports whether one of the nodes has a connection with a node.
func connectedWith(nodes []wire.NodeDescription, id record.NodeID) bool {
	return slices.ContainsFunc(nodes, func(d wire.NodeDescription) bool {
		return slices.ContainsFunc(d.Peers, func(p wire.PeerStatus) bool { return p.ID == id && p.Up })
	})
}

// leaderlessAdvice returns the advice for partitions without a leader. A node that is away may run behind a broken link.
func leaderlessAdvice(away []Node) string {
	if len(away) == 0 {
		return "Wait a moment; if it stays so, run: edgectl doctor"
	}
	var names []string
	for _, n := range away {
		names = append(names, n.Name)
	}
	return "Check that " + strings.Join(names, " or ") + " is running and reachable."
}

func pronoun(n int) string {
	if n == 1 {
		return "it"
	}
	return "them"
}

func count(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprint(n, " ", many)
}

// sinceText formats a duration for the summary, if it is known. It omits seconds, because screen readers announce each
// change.
func sinceText(seconds int64) string {
	switch {
	case seconds < 0:
		return ""
	case seconds < 60:
		return " for less than a minute"
	}
	return " for " + shortDuration(time.Duration(seconds)*time.Second)
}

// shortDuration formats a duration in its largest unit.
func shortDuration(d time.Duration) string {
	switch {
	case d >= 48*time.Hour:
		return count(int(d/(24*time.Hour)), "day", "days")
	case d >= 2*time.Hour:
		return count(int(d/time.Hour), "hour", "hours")
	case d >= time.Minute:
		return count(int(d/time.Minute), "minute", "minutes")
	}
	return count(int(d/time.Second), "second", "seconds")
}
