package metrics

import "edged/partition"

// registerLostLeaders registers the counters that planned work leaves alone. partition/lostleaders.go has their rules.
func (m *Metrics) registerLostLeaders() {
	m.counter("edged_leaders_lost_total", "Leaders of groups here that were lost without a handover.",
		m.core(func(s partition.Status) float64 { return float64(s.Stats.LeadersLost) }))
	m.counter("edged_leader_loss_occasions_total", "Crashes and cuts that hit leaders or preferred leaders, each once.",
		m.core(func(s partition.Status) float64 { return float64(s.Stats.LeaderLossOccasions + m.ownCrashes.Load()) }))
}

// StartedAfterCrash counts the end of this node's last run as an occasion. Without that, no node would count all
// crashes when the nodes crash in turn.
func (m *Metrics) StartedAfterCrash() { m.ownCrashes.Store(1) }
