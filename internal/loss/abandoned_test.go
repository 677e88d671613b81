package loss

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestFindings_sayWhenAGroupMayBeAbandoned(t *testing.T) {
	const dismiss = "to dismiss this, run: edgectl losses --clear"
	const remove = "; if it is abandoned, run: edgectl group delete "
	old, fresh := 77*time.Hour, time.Second
	look := Loss{Kind: Group, Reader: "look", Count: 1}
	for name, c := range map[string]struct {
		lost Loss
		use  GroupUse
		err  error
		want string
	}{
		"abandoned": {
			lost: look, use: GroupUse{CommitAge: &old},
			want: "the group has no members, and no commit for 3 days" + remove + "look; ",
		},
		"without a clock": {lost: look, want: "the group has no members" + remove + "look; "},
		"with a name that a shell would run": {
			lost: Loss{Kind: Group, Reader: "a; reboot", Count: 1},
			want: "the group has no members" + remove + "NAME; ",
		},
		"running":                   {lost: look, use: GroupUse{HasMembers: true, CommitAge: &old}},
		"committing as no member":   {lost: look, use: GroupUse{CommitAge: &fresh}},
		"with a silent coordinator": {lost: look, err: errors.New("timeout")},
		"of a deleted topic":        {lost: Loss{Kind: Group, Reader: "look", Count: 1, Cause: TopicDeleted}},
		"a session":                 {lost: Loss{Kind: Session, Reader: "look", Count: 1}},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := Open(Config{Event: func(string) {}, Clock: time.Now})
			go l.WatchGroups(t.Context(), func(context.Context, string) (GroupUse, error) { return c.use, c.err })
			l.Report(c.lost)
			time.Sleep(askGroupsEvery + time.Second)
			if got := l.Findings()[0].Do; got != c.want+dismiss {
				t.Errorf("%s: the advice is %q, want %q", name, got, c.want+dismiss)
			}
		})
	}
}

func TestWatchGroups_followsAGroupOnlyWhileTheStatusNamesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Int32
		var isBack atomic.Bool
		l := Open(Config{Event: func(string) {}, Clock: time.Now})
		go l.WatchGroups(t.Context(), func(context.Context, string) (GroupUse, error) {
			asked.Add(1)
			return GroupUse{HasMembers: isBack.Load()}, nil
		})
		advisesDeletion := func() bool { return strings.Contains(l.Findings()[0].Do, "group delete") }
		synctest.Wait()
		l.Report(Loss{Kind: Group, Reader: "g", Count: 1})
		synctest.Wait()
		if !advisesDeletion() {
			t.Error("the first advice does not name the deletion")
		}
		isBack.Store(true)
		time.Sleep(askGroupsEvery + time.Second)
		if advisesDeletion() {
			t.Error("the status advises to delete a group whose consumer is back")
		}
		l.End()
		before := asked.Load()
		time.Sleep(time.Hour)
		if asked.Load() != before {
			t.Error("a coordinator is asked about a group that the status does not name")
		}
	})
}
