package refusals

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"edged/internal/text/brief"
)

const (
	// maxLines bounds the lines of a table, and maxPerAddress those of one address and protocol.
	maxLines      = 256
	maxPerAddress = 16
	// maxNameBytes and maxReasonBytes bound the texts of a line.
	maxNameBytes   = 128
	maxReasonBytes = 400
	// maxEarlier bounds the refusals that a line of several ids remembers, beside its last. So as many clients as an
	// address has lines may take turns, and each is recognized when it comes again.
	maxEarlier = maxPerAddress - 1
	// maxOtherBytes bounds the Line.OtherClients of all lines together. Each takes otherOverheadBytes beside its text.
	maxOtherBytes      = maxLines * maxNameBytes
	otherOverheadBytes = 11
	// ipv6NetworkBits is the length of the prefix within which one machine can choose its addresses.
	ipv6NetworkBits = 64
)

// Table counts the refusals of one node. The zero value is an empty table. A Table has no clock and no lock.
type Table struct {
	rows    []*row // The row that has gone longest without a refusal comes first.
	signIns signIns
}

// row is a line, with what the table finds the line by.
type row struct {
	Line
	network string
	// earlier has the refusals before the last, oldest first, if the line has several ids.
	earlier []Line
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
	before := len(t.rows)
	found := t.take(r)
	found.Refusal = r
	found.Count++
	found.Last = now
	found.SignedInSince = false
	t.rows = append(t.rows, found)
	if len(t.rows) > before {
		t.trim(r)
	}
}

// take removes and returns the row that counts a refusal, or returns a new row.
//
// Many clients make up a new id for each attempt, and a password or a rule is the user's. So the ids that a user has
// given only once share a row. An id that comes again is a device's, and gets a row of its own.
func (t *Table) take(r Refusal) *row {
	isAboutUser := r.User != "" && (r.Kind == Password || r.Kind == Right)
	var shared *row
	for _, old := range slices.Backward(t.rows) { // A client that floods the node has one of the last rows.
		switch {
		case !old.hasCauseOf(r):
		case old.Client == r.Client && !old.SeveralClients:
			return t.remove(old)
		case isAboutUser && !old.SignedInSince && (old.SeveralClients || old.Count == 1):
			shared = old
		}
	}
	fresh := &row{network: networkOf(r.Address)}
	if shared == nil {
		return fresh
	}
	remembered := append(shared.earlier, Line{Refusal: shared.Refusal, Last: shared.Last})
	i := slices.IndexFunc(remembered, func(l Line) bool { return l.Client == r.Client })
	if i < 0 {
		shared.earlier = slices.Delete(remembered, 0, max(0, len(remembered)-maxEarlier))
		shared.SeveralClients = true
		return t.remove(shared)
	}
	t.keepOnly(shared, slices.Delete(remembered, i, i+1))
	fresh.Count = 1
	return fresh
}

// keepOnly takes one refusal out of a row of several ids. rest has the other refusals that the row remembers.
func (t *Table) keepOnly(w *row, rest []Line) {
	if len(rest) == 0 {
		t.remove(w)
		return
	}
	last := rest[len(rest)-1]
	w.Refusal = last.Refusal
	w.Last = last.Last
	w.earlier = rest[:len(rest)-1]
	w.Count--
	w.SeveralClients = w.Count > 1
}

func (t *Table) remove(w *row) *row {
	t.rows = slices.DeleteFunc(t.rows, func(other *row) bool { return other == w })
	return w
}

// hasCauseOf reports whether a refusal belongs to the row, apart from its client id.
func (w *row) hasCauseOf(r Refusal) bool {
	if w.Address != r.Address || w.Kind != r.Kind || w.Protocol != r.Protocol || w.User != r.User {
		return false
	}
	// A Kafka tool that looks at a topic is refused like a producer. Its refusal must not replace the producer's.
	isByReason := r.Protocol == Kafka && r.User != "" && r.Kind == Right
	return !isByReason || w.Reason == r.Reason
}

// SignedIn notes that a client has got in at now.
func (t *Table) SignedIn(c Client, now time.Time) {
	c.User = cut(c.User, maxNameBytes)
	c.ID = cut(c.ID, maxNameBytes)
	t.signIns.add(c, now)
	// The table forgets a sign-in sooner than a line, so the line keeps the news.
	for _, w := range t.rows {
		if w.mayEndBySignIn() && !w.SeveralClients && w.client(w.Client).mayBe(c) {
			w.SignedInSince = true
		}
	}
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
	room := maxOtherBytes
	for _, w := range slices.Backward(t.rows) {
		line := w.Line
		age := now.Sub(line.Last)
		line.Ages = []time.Duration{age}
		for _, other := range slices.Backward(w.earlier) {
			room -= len(other.Client) + otherOverheadBytes
			if room < 0 {
				break
			}
			line.OtherClients = append(line.OtherClients, other.Client)
			line.Ages = append(line.Ages, now.Sub(other.Last))
		}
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
