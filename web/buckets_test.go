package web

import (
	"fmt"
	"strings"
	"testing"
)

func TestBuckets_keepSpikesAndGapsInAnyOrder(t *testing.T) {
	b := newBuckets(1000, 1030, 3)
	for _, r := range []struct {
		at    int64
		value string
	}{{1029, `{"t":2,"door":"ON"}`}, {1000, `{"t":1}`}, {1009, `{"t":100,"note":"x"}`}, {1030, `{"t":7}`}, {999, `{"t":7}`}} {
		b.add(r.at, []byte(r.value))
	}
	got := fmt.Sprint(b.takeChanged("t"), b.takeChanged("door"), len(b.fields))
	if got != "[[1000 1 100 50.5 2] [1020 2 2 2 1]] [[1020 1 1 1 1]] 2" {
		t.Error(got)
	}
	b.add(1020, []byte(`{"t":-4}`))
	if got := fmt.Sprint(b.takeChanged("t")); got != "[[1020 -4 2 -1 2]]" {
		t.Errorf("the next line has %s", got)
	}
}

func TestBuckets_stayBoundedAndFinite(t *testing.T) {
	b := newBuckets(0, 1<<63-1, 1)
	for _, v := range []string{"1.7e308", "1.7e308", "-1.7e308", "1e999"} {
		b.add(1<<62, []byte("["+strings.Repeat(v+",", maxSeries)+v+"]"))
	}
	if got := marshal(b.takeChanged("value.0")); len(b.fields) != maxSeries || !b.truncated || !strings.HasSuffix(string(got), ",3]]") {
		t.Errorf("%d fields, truncated %v: %s", len(b.fields), b.truncated, got)
	}
}
