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
	// maxSensors is the size of a generation of sensors. One that is heard for passingMs is no passing car.
	maxSensors = 4096
	passingMs  = 5 * 60_000
)

// admission decides which keys get summaries. A key that returns in a later round is always admitted, and others within
// a budget. So a device with ever new topics takes little space, and keeps no other device out.
//
// A key that is refused stays refused until nextRound.
type admission struct {
	known, older       map[uint64]bool
	refused            []refusal
	spent              int
	round              uint32
	returned           bool             // a refused key has sent in another hour, so the round is to end
	heard, heardBefore map[uint64]int64 // when each sensor was first heard
}

type refusal struct{ fingerprint, round, hour uint32 }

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

func (a *admission) admit(key []byte, size int, hour int64) bool {
	switch h := hashOf(key); {
	case a.known[h] || a.older[h]:
	case a.spent < newKeysBurst:
		a.spent += size
	default:
		if a.refused == nil {
			a.refused = make([]refusal, maxRefused)
		}
		slot, now := &a.refused[h%maxRefused], refusal{uint32(h >> 32), a.round, uint32(hour / Hour)}
		if slot.fingerprint != now.fingerprint || slot.round == now.round {
			a.returned = a.returned || slot.fingerprint == now.fingerprint && slot.hour != now.hour
			*slot = now
			return false
		}
	}
	a.know(key)
	return true
}

// resident notes that a sensor is heard, and reports whether it was also heard at quite another time.
func (a *admission) resident(sensor []byte, at int64) bool {
	h := hashOf(sensor)
	first, ok := a.heard[h]
	if !ok {
		if first, ok = a.heardBefore[h]; !ok {
			first = at
		}
		if a.heard == nil || len(a.heard) >= maxSensors {
			a.heard, a.heardBefore = map[uint64]int64{}, a.heard
		}
		a.heard[h] = first
	}
	return max(at-first, first-at) >= passingMs
}

func (a *admission) nextRound(newHour bool) {
	a.returned = false
	if a.round++; newHour {
		a.spent = max(a.spent-newKeysHourly, 0)
	}
	if len(a.known) >= maxKnown {
		a.known, a.older = nil, a.known
	}
}
