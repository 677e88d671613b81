package refusals

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

var start = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

func linesOf(table *Table, address string) int {
	return len(slices.DeleteFunc(table.Lines(start), func(l Line) bool { return l.Address != address }))
}

func TestTable_countsAUserWhoseIDChangesInOneLine(t *testing.T) {
	var table Table
	for i := range 3 {
		at := start.Add(time.Duration(i) * time.Second)
		table.Add(Refusal{Kind: KeepAlive, Address: "10.0.0.7", User: "ann", Client: fmt.Sprint(i)}, at)
		table.Add(Refusal{Kind: Password, Address: "10.0.0.7", User: "ann", Client: fmt.Sprint(i)}, at)
	}
	lines := table.Lines(start.Add(time.Hour))
	newest := lines[0]
	isLast := newest.Client == "2" && newest.Last.Equal(start.Add(2*time.Second))
	if len(lines) != 4 || newest.Count != 3 || !isLast || newest.Advice == "" {
		t.Errorf("the lines are %+v", lines)
	}
}

func TestTable_oneAddressCannotFillIt(t *testing.T) {
	var table Table
	table.Add(Refusal{Kind: Password, Address: "10.0.0.7"}, start)
	long := strings.Repeat("ü", 30_000)
	for i := range 2 * maxLines {
		name := fmt.Sprint(i, long)
		table.Add(Refusal{Kind: Password, Address: "10.0.0.66", User: name, Client: name, Reason: name}, start)
	}
	if linesOf(&table, "10.0.0.7") != 1 || linesOf(&table, "10.0.0.66") != maxPerAddress {
		t.Errorf("the table has %d lines", len(table.rows))
	}
	for _, l := range table.Lines(start) {
		isLong := len(l.User) > maxNameBytes || len(l.Client) > maxNameBytes || len(l.Reason) > maxReasonBytes
		if isLong || !utf8.ValidString(l.User+l.Client+l.Reason) {
			t.Fatalf("a line is %+v", l)
		}
	}
}

func TestTable_anIPv6NetworkPushesOutOnlyItsOwnLines(t *testing.T) {
	var table Table
	table.Add(Refusal{Address: "10.0.0.7"}, start)
	for i := range 2 * maxLines {
		table.Add(Refusal{Address: fmt.Sprintf("fd00::%x", i)}, start)
	}
	table.Add(Refusal{Address: "10.0.0.8"}, start)
	if len(table.rows) != maxLines || linesOf(&table, "10.0.0.7") != 1 || linesOf(&table, "10.0.0.8") != 1 {
		t.Errorf("the lines are %+v", table.Lines(start))
	}
}

func TestTable_dropsTheOldestLineWhenFull(t *testing.T) {
	var table Table
	for i := range maxLines + 1 {
		table.Add(Refusal{Address: fmt.Sprintf("10.0.%d.%d", i/256, i%256)}, start)
	}
	if len(table.rows) != maxLines || linesOf(&table, "10.0.0.0") != 0 {
		t.Errorf("the lines are %+v", table.Lines(start))
	}
}

func TestTable_keepsOtherCausesOfAMachineThroughAFloodOfKafkaIDs(t *testing.T) {
	const address = "10.0.0.7"
	var table Table
	now := time.Now()
	for i := range maxPerAddress {
		table.Add(Refusal{Protocol: MQTT, Kind: Malformed, Address: address, Client: fmt.Sprint("sensor", i)}, now)
	}
	table.Add(Refusal{Protocol: Kafka, Kind: Password, Address: address, User: "till"}, now)
	for i := range 100 {
		table.Add(Refusal{Protocol: Kafka, Kind: UnknownTopic, Address: address, Client: fmt.Sprint("job", i)}, now)
	}
	got := map[Kind]int{}
	for _, line := range table.Lines(now) {
		got[line.Kind]++
	}
	want := map[Kind]int{Malformed: maxPerAddress, Password: 1, UnknownTopic: maxPerAddress - 1}
	if !maps.Equal(got, want) {
		t.Errorf("the lines by kind are %v, not %v", got, want)
	}
}

func TestTable_keepsEachMissingRightOfAKafkaUser(t *testing.T) {
	var table Table
	now := time.Now()
	for i, reason := range []string{"may not write orders", "may not write orders", "may not use group billing"} {
		r := Cause{Kind: Right, Reason: reason}.Of("10.0.0.7", "till", fmt.Sprint("id", i))
		r.Protocol = Kafka
		table.Add(r, now)
	}
	lines := table.Lines(now)
	if len(lines) != 2 || lines[1].Reason != "may not write orders" || lines[1].Count != 2 {
		t.Errorf("the lines are %+v", lines)
	}
}

func TestTable_chargesNoRefusalToAnotherSensor(t *testing.T) {
	for ids, want := range map[string]string{
		"hall hall hall door":  "[door 1 [] hall 3 []]",
		"hall door":            "[door 2 [hall]]",
		"hall door hall door":  "[door 2 [] hall 2 []]",
		"hall door door attic": "[attic 2 [hall] door 2 []]",
	} {
		var table Table
		for id := range strings.FieldsSeq(ids) {
			table.Add(Refusal{Kind: Password, Address: "10.0.0.7", User: "ann", Client: id}, start)
		}
		var got []string
		for _, line := range table.Lines(start) {
			got = append(got, fmt.Sprintf("%s %d %v", line.Client, line.Count, line.OtherClients))
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s: got %v, want %s", ids, got, want)
		}
	}
}

func TestTable_aSignInEndsOnlyTheWrongPasswordOfItsClient(t *testing.T) {
	var table Table
	wrong := Refusal{Protocol: MQTT, Kind: Password, Address: "10.0.0.7", User: "ann", Client: "hall"}
	hasEnded := func() bool { return table.Lines(start)[0].SignedInSince }
	table.Add(wrong, start)
	table.SignedIn(Client{MQTT, "10.0.0.8", "ann", "hall"}, start)
	table.SignedIn(Client{MQTT, "10.0.0.7", "ann", "door"}, start)
	if hasEnded() {
		t.Error("another client has ended it")
	}
	table.SignedIn(Client{MQTT, "10.0.0.7", "ann", "hall"}, start)
	if !hasEnded() {
		t.Error("its client has not ended it")
	}
	table.Add(wrong, start)
	if hasEnded() {
		t.Error("a new refusal counts as ended")
	}
}

func TestTable_countsEachOfTheSensorsThatTakeTurnsBehindOneAddress(t *testing.T) {
	var table Table
	round := func() {
		for i := range maxPerAddress {
			id := fmt.Sprint("sensor-with-a-long-name-", i)
			table.Add(Refusal{Kind: Password, Address: "10.0.0.7", User: "ann", Client: id}, start)
		}
	}
	round()
	if lines := table.Lines(start); len(lines) != 1 || len(lines[0].OtherClients) != maxPerAddress-1 {
		t.Errorf("after one round the lines are %+v", lines)
	}
	round()
	round()
	lines := table.Lines(start)
	isMiscounted := func(l Line) bool { return l.Count != 3 || l.SeveralClients }
	if len(lines) != maxPerAddress || slices.ContainsFunc(lines, isMiscounted) {
		t.Errorf("after three rounds the lines are %+v", lines)
	}
}
