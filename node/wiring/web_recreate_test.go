package wiring

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"edged/test/kit/testrun"
	"edged/transport/wire"
)

// recreate deletes the topic t, creates its successor, and waits until all nodes know it.
func recreate(t *testing.T, nodes []*testNode, partitions int32) {
	t.Helper()
	admin, done := adminOf(t, nodes[0])
	defer done()
	if err := admin.DeleteTopic(within(t), "t"); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.CreateTopic(within(t), wire.CreateTopicRequest{Name: "t", Partitions: partitions}); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		await(t, "the successor", func() bool {
			_, count, _ := n.localTopic("t")
			return count == partitions
		})
	}
}

func TestWeb_firstWriteToASuccessorArrives(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	nodes := startCluster(t, 3)
	for round, partitions := range []int32{6, 2, 8} {
		if round > 0 {
			recreate(t, nodes, partitions)
		}
		for i, n := range nodes {
			post(t, n, fmt.Sprint("/topics/t?partition=", partitions-1), "v")
			post(t, n, "/topics/t?partition=0", "v")
			post(t, n, fmt.Sprint("/topics/t?key=", i), "v", "Idempotency-Key", fmt.Sprint(i))
		}
		for _, n := range nodes {
			if got := readRecords(t, n, "/topics/t/records"); len(got.Records) != 9 {
				t.Errorf("%d partitions: %+v", partitions, got)
			}
		}
	}
}

// The offsets of a stream mean nothing in another topic, so it would skip the first records of the successor.
func TestWeb_streamEndsWithItsTopic(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 1)
		s := followTopic(t, nodes[0], "/topics/t/records?partition=0")
		post(t, nodes[0], "/topics/t?partition=0", "old")
		s.next()
		recreate(t, nodes, 1)
		post(t, nodes[0], "/topics/t?lines", "a\nb")
		if rest, err := io.ReadAll(s.in); err != nil || !strings.HasPrefix(string(rest), "\nevent: end\n") {
			t.Errorf("%q, %v", rest, err)
		}
	})
}

func TestWeb_streamHasAnIDBeforeItsFirstRecord(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n, id := startCluster(t, 1)[0], ""
		for first := followTopic(t, n, "/topics/t/records?from=latest"); id == ""; {
			line, err := first.in.ReadString('\n')
			if err != nil || line == "\n" {
				t.Fatalf("the first event has no id: %v", err)
			}
			if v, ok := strings.CutPrefix(line, "id: "); ok {
				id = strings.TrimSpace(v)
			}
		}
		post(t, n, "/topics/t", "alarm")
		again := followTopic(t, n, "/topics/t/records?from=latest", "Last-Event-ID", id)
		if got := again.next(); again.resp.StatusCode != http.StatusOK || !strings.Contains(got, "alarm") {
			t.Error(got)
		}
	})
}
