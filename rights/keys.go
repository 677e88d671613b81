package rights

// KeyCheck returns whether a client that may read a log topic is shown a key of it: a deny rule for an MQTT topic hides
// the key of that name. The result is nil if no rule hides any. It keeps no key.
func (p *Policy) KeyCheck(who Who) func(key []byte) bool {
	denies := func(r Rule) bool { return r.Deny && r.Kind == Message && (r.Operation == All || r.Operation == Read) }
	if p == nil || !p.Closed() || who.By == Node || p.isAdmin(who) || !p.hasRule(who, denies) {
		return nil
	}
	return func(key []byte) bool {
		name := string(key)
		return !p.hasRule(who, func(r Rule) bool { return denies(r) && r.touches(who, name) })
	}
}
