package web

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"unicode/utf8"

	"edged/internal/text/brief"
	"edged/record"
	"edged/transport/wire"
)

func FuzzPageRequest(f *testing.F) {
	for _, seed := range []string{"from=0:1,1:2&oldest", "partition=3", "partition=-2", "before=0:-1", "offset=-1"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		values, _ := url.ParseQuery(text)
		want := (&query{Values: values}).pageRequest(make([]partitionView, 3))
		if len(want.partitions) == 0 || min(want.offset, want.from[0], want.before[0]) < 0 {
			t.Errorf("%+v", want)
		}
	})
}

func threePartitions() []partitionView {
	return []partitionView{{Partition: 0}, {Partition: 1}, {Partition: 2}}
}

func pageRequestOf(t *testing.T, text string) pageRequest {
	t.Helper()
	values, err := url.ParseQuery(text)
	q := &query{Values: values}
	want := q.pageRequest(threePartitions())
	if err != nil || q.err != nil {
		t.Fatal(text, err, q.err)
	}
	return want
}

func TestPageRequest_tellsAnAddedPartitionFromOneThatWasAway(t *testing.T) {
	want := pageRequestOf(t, "from=0:-,1:20&before=0:-,1:70")
	if before, isBounded := want.before[2]; !isBounded || before != 0 || want.lacks(2) {
		t.Errorf("the added partition has records on the page: %v", want.before)
	}
	if !want.lacks(0) || want.lacks(1) || pageRequestOf(t, "before=0:-,1:20").lacks(0) {
		t.Error("only the pinned page must lack a partition, and only the partition that was away")
	}
}

func TestPageRequest_keepsThePlaceInAPartitionWithoutALeader(t *testing.T) {
	for text, want := range map[string]string{
		"from=0:5&before=0:9": "5 9", "before=0:9": "9 9", "from=0:5&oldest&offset=7": "5 5", "oldest": "0 0",
		"oldest&offset=7": "7 7", "": "unknown", "before=0:-": "unknown", "oldest&time=1000": "unknown",
	} {
		got := "unknown"
		if from, before, isKnown := pageRequestOf(t, text).keptPlace(0); isKnown {
			got = fmt.Sprintf("%d %d", from, before)
		}
		if got != want {
			t.Errorf("%q keeps the place %s, want %s", text, got, want)
		}
	}
}

func TestSilenceOf_hidesTheWordsOfGo(t *testing.T) {
	err := silenceOf(someLeader, fmt.Errorf("fetch: %w", context.DeadlineExceeded))
	if err.Error() != someLeader+" does not answer" || statusOf(err) != http.StatusServiceUnavailable {
		t.Errorf("%d: %v", statusOf(err), err)
	}
}

func TestAllAreLed_needsALiveLeaderWithItsMajority(t *testing.T) {
	for alive, want := range map[[3]bool]bool{
		{true, true, false}: true, {true, false, false}: false, {false, true, true}: false,
	} {
		led := wire.Partition{Leader: 1, Voters: []record.NodeID{1, 2, 3}}
		md := wire.Metadata{Topics: []wire.Topic{{Partitions: []wire.Partition{led}}}}
		for i, id := range led.Voters {
			md.Nodes = append(md.Nodes, wire.Node{ID: id, Alive: alive[i]})
		}
		if allAreLed(md) != want {
			t.Errorf("with the nodes %v, the answer is not %t", alive, want)
		}
	}
}

func TestBeginningOf_keepsTextAsText(t *testing.T) {
	got := brief.Start([]byte(strings.Repeat("€", pageValueBytes)), pageValueBytes)
	if len(got) != pageValueBytes-1 || !utf8.Valid(got) {
		t.Errorf("it has %d bytes", len(got))
	}
}

func TestAskedFileName_keepsLettersAndNothingThatNamesAFolder(t *testing.T) {
	for asked, want := range map[string]string{
		"Küche Süd-day.csv": "Küche-Süd-day.csv", "дом/свет": "дом-свет.csv", "../a\r\n.exe": "a-exe.csv", "..": "",
	} {
		if got := askedFileName(asked); got != want {
			t.Errorf("%q gives %q, want %q", asked, got, want)
		}
	}
}
