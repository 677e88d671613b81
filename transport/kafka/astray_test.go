package kafka

import (
	"testing"
	"time"

	"edged/record"
)

func TestRedirects_countOnlyTheSameRedirectAfterTenSeconds(t *testing.T) {
	var all redirects
	var start time.Time
	for i, step := range []struct {
		redirect
		at        time.Duration
		isIgnored bool
	}{
		{redirect{"t", 0, 7}, 0, false},
		{redirect{"t", 0, 7}, 10*time.Second - 1, false},
		{redirect{"t", 0, 8}, 10 * time.Second, false},
		{redirect{"t", 1, 7}, 10 * time.Second, false},
		{redirect{"u", 0, 7}, 10 * time.Second, false},
		{redirect{"t", 0, 7}, 10 * time.Second, true},
		{redirect{"u", 0, 7}, time.Hour, true},
	} {
		if all.add(step.redirect, start.Add(step.at)) != step.isIgnored {
			t.Errorf("step %d: ignored is %t", i, !step.isIgnored)
		}
	}
}

func TestRedirects_areBoundedAndMakeRoom(t *testing.T) {
	var all redirects
	var start time.Time
	round := func(epoch record.Epoch, at time.Duration) (isIgnored bool) {
		for partition := range int32(10 * maxRedirects) {
			isIgnored = all.add(redirect{"t", partition, epoch}, start.Add(at)) || isIgnored
		}
		return isIgnored
	}
	if round(1, 0) || round(2, time.Minute) || !round(2, time.Minute+astrayAfter) {
		t.Error("only the third round repeats a redirect")
	}
	if len(all.firstAt) > maxRedirects {
		t.Errorf("the connection remembers %d redirects", len(all.firstAt))
	}
}

func TestRedirects_leaveOutProxiesRelaysAndUnknownLeaders(t *testing.T) {
	proxied := &conn{}
	proxied.wantsProxy.Store(true)
	for name, c := range map[string]struct {
		conn   *conn
		leader record.NodeID
		want   int
	}{
		"direct":    {&conn{}, 2, 1},
		"no leader": {&conn{}, record.NoNode, 0},
		"proxied":   {proxied, 2, 0},
		"relayed":   {&conn{relayed: true}, 2, 0},
	} {
		(&call{conn: c.conn}).noteLeaderError("t", 0, &record.NotLeaderError{Leader: c.leader})
		if got := len(c.conn.redirects.firstAt); got != c.want {
			t.Errorf("%s: %d redirects count", name, got)
		}
	}
}
