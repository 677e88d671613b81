package mqtt

import (
	"cmp"
	"fmt"

	"edged/internal/fair"
	"edged/record"
	"edged/transport/mqtt"
)

// The limits of sessions and filters are checked before a record is written, by the node of the client. The table applies
// every record, so it is the same on all nodes whatever their settings.
const (
	// defaultSessionExpiry is in seconds. It is the default retention of log topics.
	defaultSessionExpiry = 7 * 24 * 60 * 60
	defaultMaxSessions   = 20_000
	defaultMaxFilters    = 20_000

	// A client's filters may have filterText bytes for each of Config.MaxFilters, and at least minFilterText.
	filterText    = 128
	minFilterText = 256 << 10
	// legacyMaxFilters holds until record.LargeLimits is enabled.
	legacyMaxFilters = 1000
)

func (c *Config) defaultSessionLimits() {
	c.Sessions = cmp.Or(c.Sessions, c.State)
	c.SessionExpiry = cmp.Or(c.SessionExpiry, defaultSessionExpiry)
	c.MaxSessions = cmp.Or(c.MaxSessions, defaultMaxSessions)
	c.MaxFilters = cmp.Or(c.MaxFilters, defaultMaxFilters)
}

// filtersAllow returns an error if a client may not have so many filters, with so many bytes of text.
func (c *Config) filtersAllow(count, text int) error {
	most, mostText, advice := c.MaxFilters, max(c.MaxFilters*filterText, minFilterText), "raise mqtt-max-filters"
	if count <= most && text <= mostText {
		if count <= legacyMaxFilters && text <= minFilterText || c.Enabled(record.LargeLimits) {
			return nil
		}
		most, mostText, advice = min(most, legacyMaxFilters), minFilterText, "for more, "+upgradeAdvice
	}
	return &mqtt.Error{Code: mqtt.Quota, Text: fmt.Sprintf("a client has at most %d filters, with %d KiB; %s", most, mostText>>10, advice)}
}

// charge returns what an entry counts against its holder's share: all of a persistent session, and the will of another.
// The rest of that one is bounded by the connections.
func (e *entry) charge(id string) int64 {
	if e.Expiry > 0 {
		return e.memory(id)
	}
	return e.Will.memory()
}

// sessionLimit returns the bound for table.sessionShares, and what raises it. Older nodes have Config.State for sessions, and
// do not pack them.
func (t *table) sessionLimit(cfg *Config) (limit int64, advice string) {
	if cfg.Enabled(record.LargeLimits) {
		return cfg.Sessions, "raise memory-limit"
	}
	saved := 0.0 // the part that packing saves
	if len(t.away) > 0 {
		saved = 1 - float64(t.sessionShares.Total())/float64(t.sessionBytes)
	}
	return cfg.State - int64(float64(cfg.State)*saved), upgradeAdvice
}

// roomForClaim returns an error if a claim would take more than its holder's share. old is nil for a new session.
func (t *table) roomForClaim(id string, cl *claim, old *entry, cfg *Config) error {
	if old != nil && old.Expiry > 0 {
		if cl.Will.memory() <= smallWill {
			return nil
		}
		return t.roomForSession(cl.holder(), cl.Will.memory()-old.Will.memory(), cfg, cl.Expiry > 0)
	}
	// Only the connections of all nodes bound the clean sessions. Of the entries, those are not charged.
	clean := int64(len(t.active)+len(t.away)) - t.persistent
	if limit, _ := t.sessionLimit(cfg); old == nil && t.sessionShares.Total()+clean*entryCost >= 2*limit {
		return quotaError(t.sessionShares.Full("MQTT sessions", 2*limit, fair.Bytes, "disconnect some clients"))
	}
	if cl.Expiry > 0 {
		if err := t.roomForAnother(cl.holder(), 0, cfg); err != nil {
			return err
		}
	}
	more := (&entry{storedSession: storedSession{claim: *cl}}).charge(id)
	if old != nil {
		more -= old.charged
	}
	return t.roomForSession(cl.holder(), more, cfg, cl.Expiry > 0)
}

// roomForAnother returns an error if a holder may not have another persistent session, beside pending ones that the table
// does not have yet. Beyond Config.MaxSessions there is a seventh more for holders that have little. Their shares are
// measured in bytes, because a second ledger would take much memory in a fleet with one address for each device.
func (t *table) roomForAnother(h fair.Holder, pending int, cfg *Config) error {
	most, count := int64(cfg.MaxSessions), t.persistent+int64(pending)
	if count < most {
		return nil
	}
	total := t.sessionShares.Total()
	mean, free := max(total/max(t.persistent, 1), 1), most+(most+6)/7-count
	if pending == 0 && t.sessionShares.Held(h) < total/2 && t.sessionShares.Allows(h, mean, total+free*mean) {
		return nil
	}
	full := t.sessionShares.Full("MQTT sessions", most, fair.Count, "raise mqtt-max-sessions, or remove some with edgectl mqtt sessions delete")
	full.Held = min(full.Held/mean, t.persistent)
	return quotaError(full)
}

// roomForSession returns an error if a holder's sessions may not grow by so many bytes. The last eighth is for wills of
// sessions that end with their connection, so that clients which have left cannot lock out others.
func (t *table) roomForSession(h fair.Holder, bytes int64, cfg *Config, persistent bool) error {
	limit, advice := t.sessionLimit(cfg)
	if persistent {
		limit = limit / 8 * 7
	}
	if t.sessionShares.Allows(h, bytes, limit) {
		return nil
	}
	return quotaError(t.sessionShares.Full("MQTT sessions", limit, fair.Bytes, advice+", or remove some with edgectl mqtt sessions delete"))
}

// roomForFilter adds the cost of a new subscription to what its request takes so far, or returns an error beyond the
// client's share.
func (h *hub) roomForFilter(c *conn, filter string, budget *filterBudget) (err error) {
	cfg, cost, holder := &h.srv.cfg, costOf(filter), c.holder()
	h.mu.Lock()
	defer h.mu.Unlock()
	if isShared(filter) && h.sharedSubs[filter[len(sharePrefix):]] == nil {
		cost += sharedSubCost
	}
	if budget.full != nil && cost >= budget.fullCost { // each new error scans all holders
		return budget.full
	}
	// The filters before it count as held, or one request could take all that is free.
	h.filters.Add(holder, budget.memory)
	defer h.filters.Add(holder, -budget.memory)
	stored := subscriptionCost + int64(len(filter))
	if limit := withReserve(cfg.Filters); !h.filters.Allows(holder, cost, limit) {
		err = quotaError(h.filters.Full("MQTT subscriptions", limit, fair.Bytes, filterAdvice))
	} else if c.s.persistent() {
		err = h.table.roomForSession(holder, budget.stored+stored, cfg, true)
	}
	if err != nil {
		budget.full, budget.fullCost = err, cost
		return err
	}
	budget.memory, budget.stored = budget.memory+cost, budget.stored+stored
	return nil
}

const filterAdvice = "use fewer filters, or raise memory-limit"

// roomToResume returns an error if this node cannot hold the subscriptions of a stored session. They were granted before,
// so they may go up to twice the limit for new ones.
func (h *hub) roomToResume(subs []*subscription) error {
	if len(subs) <= fewSubs { // a connection's own memory covers those
		return nil
	}
	cost := int64(0)
	for _, sub := range subs {
		cost += costOf(sub.Filter.Filter)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if limit := 2 * withReserve(h.srv.cfg.Filters); h.filters.Total()+cost > limit {
		return quotaError(h.filters.Full("MQTT subscriptions", limit, fair.Bytes, filterAdvice))
	}
	return nil
}

// upgradeAdvice lifts the limits of older releases.
const upgradeAdvice = "upgrade all nodes and run `edgectl upgrade finish`"
