package mqtt

import (
	"strings"
	"testing"
	"time"

	"edged/internal/mqtt/mqttstate"
	"edged/record"
)

func TestLargestPacket_waitsForItsFeature(t *testing.T) {
	for _, c := range []struct {
		packet, want int
		enabled      bool
	}{{4 << 20, MaxPacket, false}, {4 << 20, 4 << 20, true}, {2 << 10, 2 << 10, false}} {
		s := &Server{cfg: Config{Packet: c.packet, Enabled: func(f record.Feature) bool { return c.enabled && f == record.LargeLimits }}}
		if got := s.LargestPacket(); got != c.want {
			t.Errorf("%+v: %d", c, got)
		}
	}
}

func TestGrant_waitsUntilTheLastLargeMessageIsRead(t *testing.T) {
	s := &Server{cfg: Config{Bytes: 1 << 20}}
	loader := &conn{srv: s}
	loader.s.Out.Reading = true
	g := &s.congestion
	g.srv, g.loader, g.loadedAt = s, loader, time.Now().Add(time.Hour) // however slow the machine is
	g.starved = []starvedConn{{&conn{srv: s, ctx: t.Context()}, 4 << 20}}
	if !g.grant() {
		t.Error("a second subscriber reads a large message at the same time")
	}
}

func TestLimits_areLowerBesideOlderNodes(t *testing.T) {
	cfg := &Config{MaxFilters: 20_000, MaxSessions: 1, Sessions: 2, State: 3, Enabled: func(record.Feature) bool { return false }}
	if got := cfg.sessionLimits(); got != (mqttstate.SessionLimits{Count: 1, Bytes: 2, LegacyBytes: 3}) {
		t.Errorf("the limits of sessions are %+v", got)
	}
	if err := cfg.filtersAllow(legacyMaxFilters+1, 0); err == nil || !strings.Contains(err.Error(), "upgrade all nodes") {
		t.Errorf("many filters beside older nodes: %v", err)
	}
}
