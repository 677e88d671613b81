package summary

import "hash/fnv"

const (
	// newKeysBurst is the budget for the first summaries of unknown keys, and newKeysHourly what it regains in an hour.
	// They count as cell.size does.
	newKeysBurst  = 2560 << 10
	newKeysHourly = 8 << 10
	// maxKnown is the size at which a generation of known keys is replaced.
	maxKnown = 8192
	// maxRefused is the number of slots for refused keys. A key overwrites the one in its slot.
	maxRefused = 1 << 15
)

// admission decides which keys get summaries. A key that returns in a later round is always admitted, and others within
// a budget. So a device with ever new topics takes little space, and keeps no other device out.
//
// A key that is refused stays refused until nextRound.
type admission struct {
	known, older map[uint64]bool
	refused      []refusal
	spent        int
	round        uint32
}

type refusal struct{ fingerprint, round uint32 }

func hashOf(key []byte) uint64 {
	h := fnv.New64a()
	_, _ = h.Write(key) // it never fails
	return h.Sum64()
}

func (a *admission) know(key []byte) {
	if a.known == nil {
		a.known = map[uint64]bool{}
	}
	a.known[hashOf(key)] = true
}

func (a *admission) admit(key []byte, size int) bool {
	switch h := hashOf(key); {
	case a.known[h] || a.older[h]:
	case a.spent < newKeysBurst:
		a.spent += size
	default:
		if a.refused == nil {
			a.refused = make([]refusal, maxRefused)
		}
		slot, now := &a.refused[h%maxRefused], refusal{uint32(h >> 32), a.round}
		if slot.fingerprint != now.fingerprint || slot.round == now.round {
			*slot = now
			return false
		}
	}
	a.know(key)
	return true
}

func (a *admission) nextRound(newHour bool) {
	if a.round++; newHour {
		a.spent = max(a.spent-newKeysHourly, 0)
	}
	if len(a.known) >= maxKnown {
		a.known, a.older = nil, a.known
	}
}
