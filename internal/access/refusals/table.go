package refusals

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"edged/internal/base/brief"
)

const (
	// maxLines bounds the lines of a table, and maxPerAddress those of one address and protocol.
	maxLines      = 256
	maxPerAddress = 16
	// maxNameBytes and maxReasonBytes bound the texts of a line.
	maxNameBytes   = 128
	maxReasonBytes = 400
	// ipv6NetworkBits is the length of the prefix within which one machine can choose its addresses.
	ipv6NetworkBits = 64
)

// Table counts the refusals of one node. The zero value is an empty table. A Table has no clock and no lock.
type Table struct {
	rows []*row // The row that has gone longest without a refusal comes first.
}

// row is a line, with what the table finds the line by.
type row struct {
	Line
	network string
}

// Add counts a refusal that has happened at now. A refusal without an address is of no client, and is left out.
func (t *Table) Add(r Refusal, now time.Time) {
	if r.Address == "" {
		return
	}
	r.User = cut(r.User, maxNameBytes)
	r.Client = cut(r.Client, maxNameBytes)
	r.Reason = cut(r.Reason, maxReasonBytes)
	r.Advice = cmp.Or(r.Advice, usualAdvice(r.Protocol, r.Kind))
	found := t.take(r)
	found.Refusal = r
	found.Count++
	found.Last = now
	t.rows = append(t.rows, found)
	if found.Count == 1 {
		t.trim(r)
	}
}

// take removes and returns the row that counts a refusal, or returns a new row.
func (t *Table) take(r Refusal) *row {
	for i, old := range slices.Backward(t.rows) { // A client that floods the node has one of the last rows.
		if old.counts(r) {
			t.rows = slices.Delete(t.rows, i, i+1)
			return old
		}
	}
	return &row{network: networkOf(r.Address)}
}

// counts reports whether a refusal belongs to the row.
func (w *row) counts(r Refusal) bool {
	if w.Address != r.Address || w.Kind != r.Kind || w.Protocol != r.Protocol || w.User != r.User {
		return false
	}
	// A Kafka tool that looks at a topic is refused like a producer. Its refusal must not replace the producer's.
	if r.Protocol == Kafka && r.User != "" && r.Kind == Right {
		return w.Reason == r.Reason
	}
	// Many clients make up a new id for each attempt, and a password or a rule is the user's.
	isAboutUser := r.User != "" && (r.Kind == Password || r.Kind == Right)
	return isAboutUser || w.Client == r.Client
}

// trim restores the bounds after a refusal has got a new row. An address gives up the oldest row of its most frequent
// kind, so a program that repeats one mistake under new ids hides no other mistake of its machine.
func (t *Table) trim(added Refusal) {
	isOwn := func(w *row) bool { return w.Address == added.Address && w.Protocol == added.Protocol }
	own := 0
	mostOfKind := 0
	ofKind := map[Kind]int{}
	for _, w := range t.rows {
		if isOwn(w) {
			own++
			ofKind[w.Kind]++
			mostOfKind = max(mostOfKind, ofKind[w.Kind])
		}
	}
	var victim int
	switch {
	case own > maxPerAddress:
		victim = slices.IndexFunc(t.rows, func(w *row) bool { return isOwn(w) && ofKind[w.Kind] == mostOfKind })
	case len(t.rows) > maxLines:
		victim = t.mostDispensable()
	default:
		return
	}
	t.rows = slices.Delete(t.rows, victim, victim+1)
}

// mostDispensable returns the index of the row that a full table drops. An IPv6 network may be a whole site or one
// machine, so such a network may use free room, but gives up its surplus before any other network loses a row.
func (t *Table) mostDispensable() int {
	type source struct {
		network  string
		protocol Protocol
	}
	sizes := make(map[source]int, len(t.rows))
	for _, w := range t.rows {
		sizes[source{w.network, w.Protocol}]++
	}
	const oldest = 0
	isSurplus := func(w *row) bool { return sizes[source{w.network, w.Protocol}] > maxPerAddress }
	surplus := slices.IndexFunc(t.rows, isSurplus)
	return max(surplus, oldest)
}

// Lines returns the lines, the newest first. Their times are those of the clock that has given now, even if that clock
// was set after a refusal.
func (t *Table) Lines(now time.Time) []Line {
	lines := make([]Line, 0, len(t.rows))
	for _, w := range slices.Backward(t.rows) {
		line := w.Line
		age := now.Sub(line.Last)
		line.Last = now.Add(-age).UTC().Truncate(time.Millisecond)
		lines = append(lines, line)
	}
	return lines
}

// networkOf returns the network of an IPv6 address, and any other address unchanged.
func networkOf(address string) string {
	addr, err := netip.ParseAddr(address)
	if err != nil || !addr.Unmap().Is6() {
		return address
	}
	return netip.PrefixFrom(addr, ipv6NetworkBits).Masked().String()
}

// cut returns valid UTF-8 text of at most limit bytes. The result is a copy, so it keeps no packet in memory.
func cut(text string, limit int) string {
	const more = "…"
	if len(text) > limit {
		text = brief.Start(text, limit-len(more)) + more
	}
	return strings.Clone(strings.ToValidUTF8(text, "?"))
}
