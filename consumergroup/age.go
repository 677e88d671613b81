package consumergroup

import "time"

// CommitAge returns the time since a group's last commit. The age is not known for a group without offsets, for a
// commit that was made while the clock was not set, while the clock is not set, and while a transaction holds offsets.
func (c *Coordinator) CommitAge(group string) (age time.Duration, isKnown bool) {
	last, now := c.cfg.State.lastCommit(group), c.cfg.Wall()
	if last == 0 || now == 0 {
		return 0, false
	}
	return time.Duration(max(now-last, 0)) * time.Millisecond, true
}

// lastCommit returns the time of a group's last commit in ms since 1970, or 0 if that time is not known.
func (s *State) lastCommit(group string) int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	g := s.groups[group]
	if g == nil || s.txn.holdsOffsets(group) {
		return 0
	}
	var latest int64
	var lastDated, lastUndated uint64 // indexes of the log
	for _, t := range g.topics {
		for _, p := range t.parts {
			at, _ := unpackTime(p.at)
			if at == 0 {
				lastUndated = max(lastUndated, p.index)
				continue
			}
			lastDated = max(lastDated, p.index)
			latest = max(latest, at)
		}
	}
	// A commit without a time may have been made a moment ago, unless a commit with a time has followed.
	if lastUndated >= lastDated {
		return 0
	}
	return latest
}
