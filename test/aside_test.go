//go:build linux

package test

import (
	"errors"
	"regexp"
	"strings"
	"testing"
)

func TestJoin_aWitnessPutsItsRecordsBackAsAdvised(t *testing.T) {
	notInShort(t)
	t.Parallel()
	if !inOwnNamespaces(t) {
		return
	}
	makeBridge(t)
	a := newBox(t, "a", "10.77.0.11")
	w := newBox(t, "w", "10.77.0.12")
	a.boot()
	w.boot()
	feed := func(b box, stdin string, args ...string) {
		t.Helper()
		if _, err := b.try(stdin, args...); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "w takes a topic", func() error {
		_, err := w.try("", "topic", "create", "orders")
		return err
	})
	feed(w, "kept\n", "produce", "orders")
	feed(a, "secret\n", "user", "add", "ann", "--yes", "--password-file", "-")
	w.do(append(a.pair("--tls"), "--witness", "--yes")...)
	var advice []string
	eventually(t, "the other node names the records", func() error {
		status, _ := a.try("", "status")
		advice = regexp.MustCompile("sudo edgectl (--user ann put-back [^`]+)").FindStringSubmatch(status)
		if advice == nil {
			return errors.New(status)
		}
		return nil
	})
	w.refuses("--user", "put-back", w.data+"/before-join-1")
	feed(w, "secret\n", strings.Fields("--password-file - "+advice[1])...)
	mustName(t, a.do("consume", "orders"), "kept")
	if status := w.do("status"); strings.Contains(status, "put-back") {
		t.Errorf("the finding stays: %s", status)
	}
}
