package loss

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"edged/internal/finding"
	"edged/test/kit/leak"
)

func TestMain(m *testing.M) { leak.Main(m) }

// rig is a ledger with its file and its events.
type rig struct {
	*Ledger
	t      *testing.T
	file   []byte
	writes int
	fail   error
	events []string
	clock  func() time.Time
}

func (r *rig) restart() {
	r.Ledger = Open(Config{
		Saved: r.file, Clock: func() time.Time { return r.clock() },
		Event: func(text string) { r.events = append(r.events, text) },
		Write: func(b []byte) error {
			if r.writes++; r.fail == nil {
				r.file = b
			}
			return r.fail
		},
	})
}

// after waits, saves, and checks that the status has the words. With "" it must be empty.
func (r *rig) after(d time.Duration, want string) {
	r.t.Helper()
	time.Sleep(d)
	err := r.Save(false)
	got := strings.Join(finding.Lines(r.Findings()), "\n")
	if !errors.Is(err, r.fail) || !strings.Contains(got, want) || (want == "" && got != "") {
		r.t.Fatalf("the status has %q, want %q; %v", got, want, err)
	}
}

func TestLedger(t *testing.T) {
	lost := Loss{Kind: Group, Reader: "g", Topic: "t", Count: 2, Cause: "why"}
	idle := lost
	idle.Idle = true
	for name, story := range map[string]func(*rig){
		"a line survives a restart, and ends after a day": func(r *rig) {
			r.after(23*time.Hour, `consumer group "g" lost 2 records of topic t: why`)
			r.restart()
			r.after(0, "lost 2")
			r.after(time.Hour, "")
			if r.after(time.Hour, ""); r.writes != 2 || len(r.events) != 1 {
				r.t.Errorf("%d writes, events %q", r.writes, r.events)
			}
		},
		"a line ends without a clock": func(r *rig) {
			r.clock = func() time.Time { return time.Time{} }
			r.after(shownFor, "")
		},
		"an abandoned reader is counted, and shown again only when it has read": func(r *rig) {
			r.after(23*time.Hour, "lost 2")
			r.Report(idle)
			r.after(0, "lost 4")
			r.after(time.Hour, "")
			r.restart()
			r.Report(idle)
			r.after(0, "")
			r.Report(lost)
			if r.after(0, "lost 2"); r.Total(Group) != 4 {
				r.t.Error(r.Total(Group))
			}
		},
		"a cleared line stays away": func(r *rig) {
			r.after(0, "lost 2")
			r.End()
			r.after(0, "")
			r.restart()
			r.after(0, "")
		},
		"a burst makes two events": func(r *rig) {
			for range 99 {
				r.Report(lost)
			}
			if r.after(quietAfter, "lost 200"); len(r.events) != 2 || !strings.Contains(r.events[1], "lost 200") {
				r.t.Error(r.events)
			}
		},
		"a loss is saved at once": func(r *rig) {
			go r.Run(r.t.Context())
			synctest.Wait()
			r.restart()
			r.after(0, "lost 2")
		},
		"a failed write is repeated": func(r *rig) {
			r.fail = errors.New("full")
			r.after(0, "lost 2")
			r.fail = nil
			r.after(0, "lost 2")
			r.restart()
			r.after(0, "lost 2")
		},
		"many long names fit the bounds": func(r *rig) {
			long := strings.Repeat("\x01", 1000)
			for i := range 2 * maxEntries {
				r.Report(Loss{Kind: Session, Reader: fmt.Sprint(i, long), Topic: strings.Repeat("t", 249), Count: 1, Cause: long})
			}
			if r.after(0, "246 more readers"); len(r.file) > MaxFileBytes {
				r.t.Error(len(r.file))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &rig{t: t, clock: time.Now, file: []byte("[{damaged")}
				r.restart()
				r.Report(lost)
				story(r)
			})
		})
	}
}

func TestLedger_showsALossForADayOfRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var saved []byte
		open := func() *Ledger {
			write := func(content []byte) error {
				saved = content
				return nil
			}
			return Open(Config{Saved: saved, Write: write, Event: func(string) {}, Clock: time.Now})
		}
		runs := 0
		l := open()
		l.Report(Loss{Kind: Upstream, Count: 1, Cause: "a test"})
		for ; len(l.Findings()) > 0 && runs < 100; l = open() {
			runs++
			for range 8 * 60 {
				time.Sleep(time.Minute)
				err := l.Save(false)
				if err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(64 * time.Hour) // The plug is pulled for a weekend.
		}
		if runs < 3 || runs > 6 {
			t.Errorf("the loss shows for %d runs of 8 hours", runs)
		}
	})
}

func TestLedger_idleGroupsShareOneLineWithoutAnAlarm(t *testing.T) {
	l := Open(Config{Event: func(string) {}, Clock: time.Now})
	l.Report(OfIdleGroups(3))
	l.Report(OfIdleGroups(4))
	shown := l.Shown()
	if len(shown) != 1 || !strings.HasPrefix(shown[0].String(), "idle consumer groups lost 7 unread records") {
		t.Errorf("the losses are %v", shown)
	}
	if len(l.Findings()) > 0 || l.Total(Group) > 0 {
		t.Errorf("the findings are %v, and the metric is %d", l.Findings(), l.Total(Group))
	}
}
