package bridge

import (
	"slices"
	"testing"
	"testing/synctest"

	"edged/record"
)

func TestReadOrder_aLogThatAppearsLaterWaitsForTheOlderLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := func(topic string) Source { return Source{TopicPartition: record.TopicPartition{Topic: topic}} }
		former, begun, unsent, later := log("former"), log("begun"), log("unsent"), log("later")
		former.Former = true
		order := readOrder{}
		turns := order.turnsOf([]Source{former, unsent, begun})
		turns[later] = order.turnsOf([]Source{former, later, unsent, begun})[later]
		reads := make(chan string, len(turns))
		for src, turn := range turns {
			go func() {
				turn.await(t.Context(), src != begun)
				reads <- src.Topic
			}()
		}
		expect := func(want ...string) {
			t.Helper()
			synctest.Wait()
			var got []string
			for len(reads) > 0 {
				got = append(got, <-reads)
			}
			slices.Sort(got)
			if !slices.Equal(got, want) {
				t.Fatalf("%q begin to read, want %q", got, want)
			}
		}
		expect("former")
		turns[former].caughtUp()
		expect("begun")
		turns[begun].caughtUp()
		expect("later", "unsent")
	})
}
