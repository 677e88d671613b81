package bridge

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"edged/record"
	"edged/transport/mqtt"
)

func TestRun_storesACommandWithQoS2OnceAlthoughItsAnswerIsLost(t *testing.T) {
	withRig(t, func(g *rig) {
		command := func(id uint16, isRepeat bool) *mqtt.Packet {
			return &mqtt.Packet{
				Kind: mqtt.PUBLISH, Topic: "site/door", Payload: []byte("open"), QoS: 2, ID: id, Dup: isRepeat,
			}
		}
		count := func() (stored int) {
			g.do(func() { stored = len(g.log) })
			return stored
		}
		g.offer = []*mqtt.Packet{command(1, false)}
		g.start(func(s *Spec) { s.In = Rules{{"#", "commands/", "site/"}} })
		time.Sleep(5 * time.Second)
		g.do(func() {
			g.connack = func(*mqtt.Connect) *mqtt.Packet { return &mqtt.Packet{SessionPresent: true} }
			g.offer = []*mqtt.Packet{command(1, true), command(2, false)}
		})
		g.net.Cut("near", "far")
		time.Sleep(5 * time.Minute)
		g.net.HealAll()
		time.Sleep(5 * time.Minute)
		if stored := count(); stored != 2 || !g.log[0].ExactlyOnce {
			t.Errorf("two equal commands and one repetition make %d messages", stored)
		}
	})
}

func TestCleared_aCommandStaysAwayAfterManyOtherValuesAndARestart(t *testing.T) {
	w := newWorld(t, 1, func(s *Spec) {
		both(s)
		s.Out = nil
	})
	w.boot()
	w.run(5 * time.Minute)
	w.changeRemote("site/door", "open")
	w.run(time.Minute)
	w.clear("plant/door")
	w.m.cleared("plant/door")
	for i := range 2 * maxSaved {
		w.changeRemote(fmt.Sprint("site/price/", i), "1.99")
	}
	w.run(2 * time.Minute)
	w.outage(w.boot)
	w.wantLocal("plant/door", "")
	w.wantLocal("plant/price/0", "1.99")
}

func TestClientID_isShortForANewBridgeOnly(t *testing.T) {
	long, short := DefaultClientIDs(record.ClusterID{1}, "headquarters")
	if len(short) > portableIDBytes || !strings.HasSuffix(long, "-headquarters") {
		t.Fatalf("the ids are %s and %s", long, short)
	}
	for note, want := range map[string]string{"": short, `{"holder":"earlier"}`: long} {
		withRig(t, func(g *rig) {
			if note != "" {
				g.checkpoints[record.TopicPartition{}] = Checkpoint{Note: note}
			}
			cfg := g.config(func(s *Spec) { s.ClientID = long })
			cfg.ShortClientID = short
			Check(g.t.Context(), cfg)
			ctx, cancel := context.WithTimeout(g.t.Context(), time.Minute)
			defer cancel()
			_ = New(cfg).Run(ctx) // It ends with its context.
			test, own := g.connects[0].ClientID, g.connects[len(g.connects)-1].ClientID
			if own != want || test == own || len(test) != len(own) {
				t.Errorf("the bridge connects as %s, and its test as %s; want %s", own, test, want)
			}
		})
	}
}
