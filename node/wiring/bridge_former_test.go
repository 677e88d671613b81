package wiring

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"edged/internal/loss"
)

// restart starts the only node of the site again, with other settings.
func (b *bridged) restart(change func(*Config)) *testNode {
	b.t.Helper()
	b.near[0].stop()
	b.near[0] = startNodeWith(b.t, b.near[0].cfg.DataDir, func(c *Config, o *Options) {
		b.configure(c, o)
		change(c)
	}, 1)
	await(b.t, "a node that serves", b.near[0].serves)
	return b.near[0]
}

func TestBridge_drainsTheLogThatMQTTMapHasLeft(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := startBridged(t, 1, 1)
		b.cut(true)
		publishNumbers(t, b.near[0], "plant/a", false, 0, 3)
		n := b.restart(func(c *Config) { c.MQTTMap = []string{"plant/#=plant"} })
		publishNumbers(t, n, "plant/a", false, 3, 4)
		alterTopic(t, n, "mqtt", map[string]string{"retention.ms": "1"})
		time.Sleep(time.Minute)
		b.cut(false)
		time.Sleep(2 * time.Minute)
		expectText(t, "arrived", fmt.Sprint(numbersOf(t, b.far, "plant/a")), "[0 1 2 3]")
	})
}

func TestBridge_sendsALongBacklogBeforeTheLogOfANewRule(t *testing.T) {
	t.Parallel()
	const backlog = 3000 // The bridge cannot read so far ahead.
	for _, rule := range []string{"plant/#=plant", "plant/a=plant"} {
		virtual(t, func(t *testing.T) {
			b := startBridged(t, 1, 1)
			publishNumbers(t, b.near[0], "plant/a", false, 0, 1)
			awaitNumbers(t, b.far, "plant/a", 1)
			time.Sleep(time.Minute)
			b.cut(true)
			publishNumbers(t, b.near[0], "plant/a", false, 1, backlog)
			n := b.restart(func(c *Config) { c.MQTTMap = []string{rule} })
			time.Sleep(time.Minute)
			publishNumbers(t, n, "plant/a", false, backlog, backlog+1)
			time.Sleep(time.Minute)
			b.restart(func(c *Config) { c.MQTTMap = []string{rule} })
			time.Sleep(time.Minute)
			b.cut(false)
			time.Sleep(3 * time.Minute)
			got := numbersOf(t, b.far, "plant/a")
			if at := slices.Index(got, fmt.Sprint(backlog)); len(got) != backlog+1 || at != backlog {
				t.Errorf("with %s, %d messages arrive, and the newest as number %d", rule, len(got), at)
			}
		})
	}
}

func TestBridge_reportsTheBacklogThatItsRemovalDrops(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		for _, waiting := range []int{0, 3} {
			for _, byRestart := range []bool{false, true} {
				b := startBridged(t, 1, 1)
				n := b.near[0]
				publishNumbers(t, n, "plant/a", false, 0, 2)
				awaitNumbers(t, b.far, "plant/a", 2)
				publishNumbers(t, n, "other/a", false, 0, 5)
				time.Sleep(time.Second)
				b.cut(true)
				publishNumbers(t, n, "plant/a", false, 2, 2+waiting)
				if byRestart {
					n = b.restart(func(c *Config) { c.Bridges = nil })
				} else {
					reloadBridges(t, n)
				}
				publishNumbers(t, n, "plant/a", false, 10, 12)
				time.Sleep(time.Minute)
				if lost := n.progress.Losses().Total(loss.Bridge); lost != int64(waiting) {
					t.Errorf("with a restart: %v; of %d waiting messages %d are reported", byRestart, waiting, lost)
				}
			}
		}
	})
}

func TestBridge_aRuleWithQoS0PassesOnWhatComesRightAfterAStart(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := startBridged(t, 1, 1)
		onlyNew := func(c *Config) { c.Bridges = []string{b.line(`out="plant/# qos 0"`)} }
		n := b.restart(onlyNew)
		time.Sleep(time.Minute)
		b.cut(true)
		publishNumbers(t, n, "plant/relay", false, 0, 1)
		n.stop()
		b.cut(false)
		n = b.restart(onlyNew)
		publishNumbers(t, n, "plant/relay", false, 1, 3)
		time.Sleep(time.Minute)
		expectText(t, "arrived", fmt.Sprint(numbersOf(t, b.far, "plant/relay")), "[1 2]")
	})
}

func TestHub_storesNoRetainedReadingAgainAtAReconnect(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := startBridged(t, 1, 1)
		publishNumbers(t, b.near[0], "plant/sale", true, 7, 8)
		for range 3 {
			time.Sleep(time.Minute)
			b.cut(true)
			b.cut(false)
		}
		time.Sleep(time.Minute)
		expectText(t, "after three reconnects", fmt.Sprint(numbersOf(t, b.far, "plant/sale")), "[7]")
		publishNumbers(t, b.near[0], "plant/sale", true, 7, 8)
		time.Sleep(time.Minute)
		expectText(t, "after an equal sale", fmt.Sprint(numbersOf(t, b.far, "plant/sale")), "[7 7]")
	})
}
