package admin

import "edged/rights"

// ReadCheck reports whether a client may read the records that have a key in a topic.
type ReadCheck func(topic, key string) bool

// Reader returns the check of a client's right to read keys.
func Reader(p *rights.Policy, who rights.Who) ReadCheck {
	show := p.KeyCheck(who)
	return func(topic, key string) bool {
		return p.May(who, rights.Read, rights.Resource{Kind: rights.Topic, Name: topic}) && (show == nil || show([]byte(key)))
	}
}
