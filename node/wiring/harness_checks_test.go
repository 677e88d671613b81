package wiring

import (
	"strings"
	"testing"

	"edged/test/kit/testrun"
)

func noErrors(t *testing.T, errs ...error) {
	t.Helper()
	for i, err := range errs {
		if err != nil {
			t.Fatalf("step %d: %v", i, err)
		}
	}
}

func errorOf[T any](_ T, err error) error { return err }

func wantEvents(t *testing.T, n *testNode, want ...string) {
	t.Helper()
	events, _ := n.board.Events.After(0)
	var all string
	for _, e := range events {
		all += e.Kind + ": " + e.Text + "\n"
	}
	for _, line := range want {
		if !strings.Contains(all, line) {
			t.Errorf("no %s in\n%s", line, all)
		}
	}
	if strings.Contains(all, "hunter") {
		t.Errorf("a password is in\n%s", all)
	}
}

func expectText(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %q, want %q", what, got, want)
	}
}

func dirOf(n *testNode) string { return n.cfg.DataDir }

func slowTest(t *testing.T) {
	t.Helper()
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "it waits for an outage")
	t.Parallel()
}

func (n ruled) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}
