package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"edged/login"
	"edged/metadata"
	"edged/node/board"
	"edged/record"
	"edged/rights"
	"edged/transport/wire"
)

// Users lists the users and rules; see wire.Broker.
func (b nativeBroker) Users(context.Context) (out wire.Users, err error) {
	if err := b.n.notMember(); err != nil {
		return out, err
	}
	p := b.n.view.Picture().Policy()
	out.Users, out.Rules = slices.Grow(out.Users, len(p.Users)), slices.Grow(out.Rules, len(p.Rules))
	for _, u := range p.Users {
		user := wire.User{Name: u.Name, Admin: u.Admin}
		if len(u.Keys) > 0 {
			user.Origin = login.Origin(u.Keys[0])
		}
		out.Users = append(out.Users, user)
	}
	if !p.Closed() {
		proofs := b.n.ports.trust.Proofs()
		out.LacksSecret = !proofs.TLS && len(proofs.Secrets) == 0
	}
	for _, r := range p.Rules {
		rule := wire.Rule{User: r.User, Access: wire.Allow, Operation: r.Operation.String(), Kind: r.Kind.String(),
			Name: r.Name, Prefix: r.Prefix}
		if r.Deny {
			rule.Access = wire.Deny
		}
		out.Rules = append(out.Rules, rule)
	}
	for _, q := range p.Quotas {
		out.Quotas = append(out.Quotas, wire.Quota(q))
	}
	return out, nil
}

// PutUser makes or changes a user; see wire.Broker.
func (b nativeBroker) PutUser(ctx context.Context, req wire.PutUserRequest) error {
	keys := make([]rights.Key, len(req.Keys))
	for i, k := range req.Keys {
		keys[i] = rights.Key{Mechanism: rights.Mechanism(k.Mechanism), Iterations: k.Iterations, Salt: k.Salt,
			Stored: k.Stored, Server: k.Server}
		if err := keys[i].Check(); err != nil {
			return fmt.Errorf("%w: %v", record.ErrInvalidRequest, err)
		}
		if login.IsPlainHash(keys[i]) {
			if err := b.n.requireFeature(record.LargeLimits); err != nil {
				return fmt.Errorf("a password of mosquitto's older kind ($6$): %w", err)
			}
		}
	}
	known := b.n.view.Picture().Policy().User(req.Name) != nil
	user := rights.User{Name: req.Name, Admin: req.Admin == wire.AdminYes, Keys: keys}
	switch {
	case known && req.New:
		return fmt.Errorf("user %q: %w", req.Name, record.ErrUserExists)
	case known:
		return b.n.change(ctx, &metadata.ChangeUser{User: user, SameAdmin: req.Admin == wire.AdminAsItIs})
	case !req.New:
		return fmt.Errorf("user %q: %w", req.Name, record.ErrUnknownUser)
	case len(keys) == 0:
		return fmt.Errorf("%w: a new user needs a password", record.ErrInvalidRequest)
	}
	if err := rights.CheckName(req.Name); err != nil {
		return fmt.Errorf("%w: %v", record.ErrInvalidRequest, err)
	}
	return b.n.putUser(ctx, user)
}

// putUser makes a user. The first one is an admin. Before that it makes sure that the nodes can go on among
// themselves.
func (n *Node) putUser(ctx context.Context, user rights.User) error {
	first := !n.view.Picture().Policy().Closed()
	if first {
		if err := n.enableOnUse(ctx, record.Users); err != nil {
			return err
		}
		closed, err := n.ports.trust.MayClose(ctx)
		if closed { // the first one was made through another node just now
			first, err = false, n.view.Await(ctx, func(p *metadata.Picture) bool { return p.Policy().Closed() })
		}
		if err != nil {
			return err
		}
		user.Admin = user.Admin || first
	}
	if err := n.change(ctx, &metadata.PutUser{User: user}); err != nil {
		return err
	}
	if first {
		n.warnEvent(board.EventConfig, "the first user was made: all clients now have to sign in")
	}
	return nil
}

// rulesPerCommand is how many of the longest rules fit into one command of the metadata.
const rulesPerCommand = 2_000

// changeRules checks and proposes a change of the rules. A large one takes several commands.
func (n *Node) changeRules(ctx context.Context, c *metadata.ChangeRules) error {
	for _, r := range c.Add { // rules that an older release took can still be removed
		if err := n.view.Picture().Policy().CheckRule(r); err != nil {
			return fmt.Errorf("%w: %v", record.ErrInvalidRequest, err)
		}
	}
	if i := slices.IndexFunc(c.Add, func(r rights.Rule) bool { return strings.Contains(r.User, ":") }); i >= 0 {
		// An older node cannot remove such a rule, and would discard the wills that one for rights.AnonymousUser allows.
		if err := n.requireFeature(record.LargeLimits); err != nil {
			return fmt.Errorf("rules for %s: %w", c.Add[i].User, err)
		}
	}
	if slices.ContainsFunc(c.Add, func(r rights.Rule) bool { return r.Kind == rights.Transaction }) {
		if err := n.requireFeature(record.Transactions); err != nil { // before any part of a large change is made
			return fmt.Errorf("rules on transactional ids: %w", err)
		}
	}
	if len(c.Remove)+len(c.Add) <= rulesPerCommand {
		return n.changePolicy(ctx, c)
	}
	// Changes that take rights away go first. So no intermediate state grants a right that neither the old nor the new
	// rules grant.
	added := rights.Compact(c.Add)
	removed := slices.DeleteFunc(slices.Clone(c.Remove), func(r rights.Rule) bool { return hasRule(added, r) })
	only := func(rules []rights.Rule, deny bool) []rights.Rule {
		return slices.DeleteFunc(slices.Clone(rules), func(r rights.Rule) bool { return r.Deny != deny })
	}
	for _, step := range []metadata.ChangeRules{
		{Remove: only(removed, false)}, {Add: only(added, true)}, {Remove: only(removed, true)}, {Add: only(added, false)},
	} {
		for rules := range slices.Chunk(slices.Concat(step.Remove, step.Add), rulesPerCommand) {
			part := &metadata.ChangeRules{Add: rules}
			if len(step.Remove) > 0 {
				part = &metadata.ChangeRules{Remove: rules}
			}
			if err := n.changePolicy(ctx, part); err != nil {
				return err
			}
		}
	}
	return nil
}

// hasRule reports whether a rule is in a sorted list.
func hasRule(sorted []rights.Rule, r rights.Rule) bool {
	_, found := slices.BinarySearchFunc(sorted, r, rights.Compare)
	return found
}

// proposeWithRoom proposes a change of the users, rules or quotas. At the limits of older releases it enables the
// larger ones.
func (n *Node) proposeWithRoom(ctx context.Context, cmd metadata.Command) error {
	large := n.view.Picture().Enabled(record.ManyUsers)
	_, err := n.propose(ctx, cmd)
	if large || !errors.Is(err, record.ErrLimit) {
		return err
	}
	if waits := n.enableOnUse(ctx, record.ManyUsers); record.Retriable(waits) {
		return waits
	} else if waits != nil {
		return fmt.Errorf("%w; %v", err, waits)
	}
	_, err = n.propose(ctx, cmd)
	return err
}

// change proposes a command, and waits until this node has everything up to it.
func (n *Node) change(ctx context.Context, cmd metadata.Command) error {
	if c, ok := cmd.(*metadata.ChangeRules); ok {
		return n.changeRules(ctx, c)
	}
	return n.changePolicy(ctx, cmd)
}

// changePolicy is change for what fits into one command.
func (n *Node) changePolicy(ctx context.Context, cmd metadata.Command) error {
	if c, ok := cmd.(*metadata.RemoveUser); ok && !(c.KeepLast && len(n.view.Picture().Policy().Users) == 1) {
		// The quota would bind the next user of that name. It goes first, so that a request that fails halfway can be
		// repeated.
		if err := n.change(ctx, &metadata.PutQuota{Quota: rights.Quota{User: c.Name}}); err != nil {
			return err
		}
	}
	if err := n.proposeWithRoom(ctx, cmd); err != nil {
		return err
	}
	same := func(a, b rights.Key) bool { return a.Mark() == b.Mark() }
	return n.view.Await(ctx, func(p *metadata.Picture) bool {
		switch c := cmd.(type) {
		case *metadata.PutUser:
			u := p.Policy().User(c.Name)
			return u != nil && u.Admin == c.Admin && slices.EqualFunc(u.Keys, c.Keys, same)
		case *metadata.ChangeUser:
			u := p.Policy().User(c.Name)
			return u == nil || (c.SameAdmin || u.Admin == c.Admin) && (len(c.Keys) == 0 || slices.EqualFunc(u.Keys, c.Keys, same))
		case *metadata.PutQuota:
			return slices.Contains(p.Policy().Quotas, c.Quota) || c.Write+c.Read == 0 &&
				!slices.ContainsFunc(p.Policy().Quotas, func(q rights.Quota) bool { return rights.CompareQuotas(q, c.Quota) == 0 })
		case *metadata.RemoveUser:
			return p.Policy().User(c.Name) == nil
		case *metadata.ChangeRules:
			return !slices.ContainsFunc(c.Add, func(r rights.Rule) bool { return !hasRule(p.Policy().Rules, r) }) &&
				!slices.ContainsFunc(c.Remove, func(r rights.Rule) bool { return hasRule(p.Policy().Rules, r) && !slices.Contains(c.Add, r) })
		}
		return true
	})
}

// followPolicy does what a change of the users and rules asks for beside the answers to new requests.
func (n *Node) followPolicy(p *rights.Policy) {
	n.ports.trust.EndReplaced()
	was := n.ports.policy.Swap(p)
	if was == p || was == nil && !p.Closed() && !p.HasAnonymousRules() {
		return
	}
	n.ports.wire.Recheck()
	n.ports.kafkaServer.Recheck()
	n.ports.web.Recheck()
	if n.ports.mqttServer != nil {
		n.ports.mqttServer.Recheck()
	}
	if p.Closed() && !was.Closed() { // connections from before are not authenticated
		n.peers.Renew(func(nc net.Conn) bool { return !n.ports.trust.IsProven(nc) })
		n.ports.forwarder.Renew() // new connections authenticate this node
	}
}

// RemoveUser removes a user with its rules and quota; see wire.Broker.
func (b nativeBroker) RemoveUser(ctx context.Context, req wire.RemoveUserRequest) error {
	if b.n.view.Picture().Policy().User(req.Name) == nil {
		return fmt.Errorf("user %q: %w", req.Name, record.ErrUnknownUser)
	}
	err := b.n.change(ctx, &metadata.RemoveUser{Name: req.Name})
	if err == nil && !b.n.view.Picture().Policy().Closed() {
		b.n.warnEvent(board.EventConfig, "the last user was removed: everybody on the network can read and write")
	}
	return err
}

// ChangeRules changes the rules; see wire.Broker.
func (b nativeBroker) ChangeRules(ctx context.Context, req wire.ChangeRulesRequest) error {
	cmd := &metadata.ChangeRules{}
	for _, part := range []struct {
		from []wire.Rule
		to   *[]rights.Rule
	}{{req.Remove, &cmd.Remove}, {req.Add, &cmd.Add}} {
		for _, r := range part.from {
			rule, err := ruleOf(r)
			if err != nil {
				return err
			}
			*part.to = append(*part.to, rule)
		}
	}
	return b.n.change(ctx, cmd)
}

func ruleOf(r wire.Rule) (rights.Rule, error) {
	op, knownOp := rights.ParseOperation(r.Operation)
	kind, knownKind := rights.ParseKind(r.Kind)
	rule := rights.Rule{User: r.User, Deny: r.Access == wire.Deny, Operation: op, Kind: kind, Name: r.Name, Prefix: r.Prefix}
	if !knownOp || !knownKind || r.Access != wire.Allow && r.Access != wire.Deny {
		return rule, fmt.Errorf("%w: the rule %+v has a word that is not known", record.ErrInvalidRequest, r)
	}
	return rule, nil
}

// renewKeys replaces the keys of a user with new ones for the same password, unless the password has changed since old
// was read.
func (n *Node) renewKeys(ctx context.Context, name string, old rights.Key, keys []rights.Key) error {
	return n.change(ctx, &metadata.ChangeUser{User: rights.User{Name: name, Keys: keys}, SameAdmin: true, Instead: old.Mark()})
}

// PutQuota makes, changes or removes a quota; see wire.Broker.
func (b nativeBroker) PutQuota(ctx context.Context, req wire.PutQuotaRequest) error {
	if (req.User == "") == (req.Client == "") || req.Write < 0 || req.Read < 0 {
		return fmt.Errorf("%w: a quota is for a user or a client id, and has rates", record.ErrInvalidRequest)
	}
	return b.n.change(ctx, &metadata.PutQuota{Quota: rights.Quota(req.Quota)})
}
