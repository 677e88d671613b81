package wiring

import (
	"strconv"
	"strings"
	"testing"
	"time"
)

// receivedTimes judges the property "received" of the messages of reportTime that have reached the remote broker.
func (b *bridged) receivedTimes() string {
	time.Sleep(5 * time.Minute)
	var words []string
	for _, r := range readAll(b.t, b.far, "mqtt") {
		word := "none"
		want, _ := strconv.ParseInt(string(r.Value), 10, 64)
		for _, h := range r.Headers {
			if got, _ := strconv.ParseInt(string(h.Value), 10, 64); h.Key == "received" {
				word = strconv.FormatBool(isNear(got, want))
			}
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

func TestBridge_saysTheTrueTimeOrNone(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := &bridged{t: t, far: startCluster(t, 1)[0]}
		dir := t.TempDir()
		start := func(board *clocklessBoard) *testNode {
			n := startNodeWith(t, dir, func(c *Config, o *Options) {
				board.options(c, o)
				b.configure(c, o)
				c.Bridges = []string{b.line("out=plant/# time-property=received")}
			}, 1)
			time.Sleep(time.Minute)
			return n
		}
		board := bootBehind(0)
		board.set()
		n := start(board)
		b.cut(true)
		reportTime(t, n, "plant/a", 1, 2)
		n.stop()
		time.Sleep(time.Hour)

		b.cut(false)
		board = bootBehind(time.Hour)
		n = start(board)
		reportTime(t, n, "plant/a", 1, 2)
		expectText(t, "before the clock is set", b.receivedTimes(), "true true none none")

		b.cut(true)
		reportTime(t, n, "plant/a", 1, 1)
		board.set()
		reportTime(t, n, "plant/a", 1, 1)
		b.cut(false)
		expectText(t, "after the clock is set", b.receivedTimes(), "true true none none true true")
	})
}

// A node of release 0.7 cannot have the option, and compares the checksums of the settings.
func TestBridge_aTimePropertyOnSomeNodesIsNoDifference(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := &bridged{t: t, far: startCluster(t, 1)[0]}
		option := "time-property=received"
		b.near = startClusterWith(t, 3, func(c *Config, _ *Options) {
			c.Bridges = []string{b.line("out=plant/# " + option)}
			option = ""
		})
		await(t, "a bridge of all nodes without a problem", func() bool {
			s := b.state(b.near[0])
			return s.Connected && len(s.Nodes) == 3 && s.Problem == ""
		})
	})
}
