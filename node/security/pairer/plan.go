package pairer

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"edged/node/metadata"
	"edged/node/metadata/certledger"
	"edged/node/security/pairing"
	"edged/record"
	"edged/transport/secure"
)

// need is what a request for a new authority has left to do.
type need int

const (
	needsNothing     need = iota // The authority may stay.
	needsReplacement             // The authority has to be replaced.
	wasReplaced                  // An earlier attempt has replaced the authority.
)

// needOf decides a request for both Replace and PlanReplace. The keyring is nil in a cluster without TLS.
func (s *Service) needOf(p *metadata.Picture, req pairing.ReplaceRequest) (need, *pairing.Keyring, error) {
	stolen := p.Node(req.Stolen)
	switch {
	case !s.View.CaughtUp():
		return needsNothing, nil, record.ErrNotReady
	case req.Stolen != 0 && stolen == nil && !p.Banned(req.Stolen):
		return needsNothing, nil, fmt.Errorf("node %d: %w", req.Stolen, record.ErrUnknownNode)
	case req.Stolen != 0 && s.Settings().TLSCA == "":
		return needsNothing, nil, nil
	case s.Settings().TLSCA == "":
		return needsNothing, nil, s.mayReplace(0)
	}
	ring, err := s.keyring(secure.Pair{})
	if err != nil {
		return needsNothing, nil, err
	}
	done := p.Ledger().Generation > req.Generation
	if req.Stolen != 0 {
		done = p.Ledger().RetiredFor(req.Stolen)
	}
	expires := s.paired() && ring.Newest().NotAfter.Sub(s.Trust.Certificates().Now()) < expiresSoon
	switch {
	case done:
		return wasReplaced, ring, s.mayReplace(req.Stolen)
	case req.Stolen == 0 || ring.OnCards() || expires:
		return needsReplacement, ring, s.mayReplace(req.Stolen)
	}
	return needsNothing, ring, nil
}

// retirement returns the change that replaces the newest authority of a keyring by the certificate next.
func retirement(generation uint32, ring *pairing.Keyring, stolen record.NodeID, next []byte) certledger.Change {
	return certledger.Change{
		Generation: generation,
		Retire:     certledger.Authority{Cert: ring.Newest().Raw, Exposed: ring.OnCards(), Stolen: stolen},
		Next:       next,
	}
}

// PlanReplace answers the request of that name. It applies the change that Replace would propose to a copy of the
// ledger.
func (s *Service) PlanReplace(ctx context.Context, stolen record.NodeID) (plan pairing.Plan, _ error) {
	if !s.View.CaughtUp() {
		return plan, record.ErrNotReady
	}
	if stolen != 0 {
		if err := s.checkLockout(stolen); err != nil {
			return plan, err
		}
		if err := s.View.DecidesWithout(stolen); err != nil {
			return plan, err
		}
	}
	p := s.View.Picture()
	before := s.withPending(p.Ledger())
	if stolen != 0 && s.Settings().TLSCA != "" {
		plan = planRevocation(p, before, s.updateRoster(), stolen)
	}
	plan.Generation = before.Generation
	plan.Open = s.Trust.ServesAnyone()
	need, ring, err := s.needOf(p, pairing.ReplaceRequest{Stolen: stolen, Generation: before.Generation})
	switch {
	case stolen != 0 && errors.Is(err, record.ErrRefused): // The other steps of a lockout go on.
		plan.Obstacle = err.Error()
		return plan, nil
	case err != nil || need == needsNothing:
		return plan, err
	}
	after := before
	plan.Done = need == wasReplaced
	if need == needsReplacement {
		placeholder := []byte{0} // The ledger does not read the certificate of the next authority.
		after, err = before.Apply(retirement(before.Generation, ring, stolen, placeholder), s.member)
		if err != nil {
			plan.Obstacle = err.Error()
			return plan, nil
		}
	}
	plan.Authority = s.describe(p, before, after, stolen)
	plan.Authority.KeyLost = need == needsReplacement && !ring.CanSign()
	return plan, nil
}

// withPending returns a ledger with the certificates that this node is about to record.
func (s *Service) withPending(l *certledger.Ledger) *certledger.Ledger {
	s.collect()
	pending := s.pending()
	next, err := l.Apply(certledger.Change{Generation: pending.Generation, Add: pending.Known}, s.member)
	if err != nil { // The ledger is full, so the certificates will not be recorded either.
		return l
	}
	return next
}

// planRevocation returns the name in a node's certificate, and who else has that name.
func planRevocation(p *metadata.Picture, l *certledger.Ledger, seen roster, stolen record.NodeID) (plan pairing.Plan) {
	isStolenKey := func(k certledger.Certificate) bool { return k.Node == stolen && k.Name != "" }
	if i := slices.IndexFunc(l.Known, isStolenKey); i >= 0 {
		plan.Certificate = l.Known[i].Name
	} else if n := p.Node(stolen); n != nil {
		plan.Certificate = n.Name
	} else if i := seen.index(stolen); i >= 0 { // The lockout of a removed node has taken its key out of the ledger.
		plan.Certificate = seen[i].Name
	} else {
		return plan
	}
	for _, k := range l.Known {
		switch {
		case k.Name != plan.Certificate || k.Node == stolen:
		case k.Node == 0 && !isRevoked(p, k):
			plan.SameName++
		case p.Node(k.Node) != nil && !slices.Contains(plan.SharedWith, k.Node):
			plan.SharedWith = append(plan.SharedWith, k.Node)
		}
	}
	return plan
}

// isRevoked reports whether a client's certificate is revoked by its fingerprint or by its name.
func isRevoked(p *metadata.Picture, k certledger.Certificate) bool {
	byName := !k.Allowed && p.Revocations().Revokes(k.Name, 0, k.Sum)
	return byName || p.Revocations().Revokes("", 0, k.Sum)
}

// describe says what a replacement of the authority, which turns the ledger before into after, does to certificates.
func (s *Service) describe(p *metadata.Picture, before, after *certledger.Ledger, stolen record.NodeID) pairing.Replaced {
	retired := after.Authorities[len(after.Authorities)-2]
	r := pairing.Replaced{Replaced: true, Exposed: retired.Exposed, Full: before.Full(), Dir: s.dir().Path}
	for _, n := range p.NodesSorted() {
		if n.ID != stolen {
			r.Nodes = append(r.Nodes, n.Name)
		}
	}
	for _, k := range before.Known {
		if k.Node != 0 || isRevoked(p, k) {
			continue
		}
		if _, kept := after.Find(k.Sum); !kept {
			r.Dropped = append(r.Dropped, fmt.Sprintf("%s %x", k.Name, k.Sum))
			continue
		}
		r.Kept++
		if stolen != 0 && k.Card == stolen {
			r.OnCard = append(r.OnCard, k.Name)
		}
	}
	slices.Sort(r.OnCard)
	return r
}
