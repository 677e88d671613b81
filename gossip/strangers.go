package gossip

import (
	"net"
	"slices"
	"strconv"
	"time"
)

// Bounds of the nodes of other clusters that are remembered after their refusal.
const (
	maxTurnedAway = 16
	turnedAwayFor = time.Minute
)

// turnAway remembers a refused node if it is of another cluster. One of the two clusters may have replaced the other.
func (ms *members) turnAway(ip net.IP, port uint16, meta []byte) {
	m, err := parseMeta(meta)
	if err != nil || ms.self().mixes(m) {
		return
	}
	member := Member{Meta: m, Host: ip.String(), Addr: net.JoinHostPort(ip.String(), strconv.Itoa(int(port)))}
	ms.mu.Lock()
	known := slices.ContainsFunc(ms.mu.turnedAway, func(l incarnation) bool { return l.Member == member && l.lately() })
	list := slices.DeleteFunc(ms.mu.turnedAway, func(l incarnation) bool { return l.Member == member || !l.lately() })
	room := len(list) < maxTurnedAway
	if room {
		list = append(list, incarnation{Member: member, died: time.Now()})
	}
	ms.mu.turnedAway = list
	ms.mu.Unlock()
	if room && !known {
		ms.notify()
	}
}

func (l *incarnation) lately() bool { return l.Alive || time.Since(l.died) < turnedAwayFor }

// strangers returns the nodes of other clusters that are alive, or were heard lately. A refused one does not count as alive.
func (ms *members) strangers() []Member {
	out := ms.newest(false)
	ms.mu.Lock()
	defer ms.mu.Unlock()
	out = slices.DeleteFunc(out, func(m Member) bool { l := ms.mu.names[m.memberName()]; return l == nil || !l.lately() })
	for _, l := range ms.mu.turnedAway {
		if l.lately() && !ms.mu.self.mixes(l.Meta) {
			out = append(out, l.Member)
		}
	}
	return out
}
