package bridge

import (
	"slices"
	"testing"
	"testing/synctest"

	"edged/record"
)

func TestReadOrder_onlyAnAddedLogWaitsForTheOtherLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := func(topic string) Source { return Source{TopicPartition: record.TopicPartition{Topic: topic}} }
		former, begun, alarms := log("former"), log("begun"), log("alarms")
		unsent, later := log("unsent"), log("later")
		former.Former = true
		order, first := readOrder{}, firstLogsOf([]string{"former", "begun", "alarms"})
		turns := order.turnsOf([]Source{former, unsent, begun, alarms}, first)
		turns[later] = order.turnsOf([]Source{former, later, unsent, begun, alarms}, first)[later]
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
		expect("alarms", "begun")
		turns[begun].caughtUp()
		expect()
		turns[alarms].caughtUp()
		expect("later", "unsent")
	})
}
