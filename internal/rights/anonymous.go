package rights

import (
	"errors"
	"strings"
)

// AnonymousUser stands for anonymous MQTT clients in a rule. No user or certificate has this name.
const AnonymousUser = ":anonymous"

// HasAnonymousRules reports whether a rule names AnonymousUser.
func (p *Policy) HasAnonymousRules() bool { return p != nil && len(p.rulesOf(AnonymousUser)) > 0 }

// AllowsSomething reports whether an allow rule applies to a client.
func (p *Policy) AllowsSomething(who Who) bool {
	return p != nil && p.hasRule(who, func(r Rule) bool { return !r.Deny })
}

// checkAnonymous returns an error for a rule of AnonymousUser that could never take effect.
func (r Rule) checkAnonymous() error {
	switch {
	case r.Kind != Message && r.Kind != Topic:
		return errors.New("anonymous clients use only MQTT; name an MQTT filter, or a topic for $kafka/TOPIC")
	case strings.Contains(r.Name, "%u"):
		return errors.New("an anonymous client has no user name for %u; %c is its client id")
	}
	return nil
}
