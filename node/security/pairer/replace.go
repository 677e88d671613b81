package pairer

import (
	"context"
	"slices"
	"sync"
	"time"

	"edged/node/board"
	"edged/node/metadata"
	"edged/node/metadata/certledger"
	"edged/node/security/pairing"
	"edged/record"
	"edged/transport/secure"
)

// expiresSoon is how long before its expiry the removal of a stolen node replaces an authority that no card holds.
const expiresSoon = 30 * 24 * time.Hour

// Generation answers the request of that name.
func (s *Service) Generation(context.Context, struct{}) (uint32, error) {
	if !s.View.CaughtUp() {
		return 0, record.ErrNotReady
	}
	return s.ledger().Generation, nil
}

// Replace answers the request of that name.
func (s *Service) Replace(ctx context.Context, req pairing.ReplaceRequest) (r pairing.Replaced, err error) {
	p := s.View.Picture()
	before := p.Ledger()
	need, ring, err := s.needOf(p, req)
	if err != nil || need == needsNothing {
		return r, err
	}
	if need == needsReplacement {
		if before, err = s.replace(ctx, before.Generation, req.Stolen, ring); err != nil {
			return r, err
		}
	}
	r, err = s.outcome(ctx, before, req.Stolen)
	r.KeyLost = need == needsReplacement && !ring.CanSign()
	return r, err
}

func (s *Service) mayReplace(stolen record.NodeID) error {
	switch {
	case s.Settings().SignsItself():
		return refuse("the cluster never replaces the authority of tls-ca-key. " + pairing.OwnersRemedy)
	case !s.paired():
		return refuse("the certificates of this node are not from pairing; run the command on a paired node, " +
			`or see "Replace the authority" in the manual`)
	case s.Initial.IsWitness() || stolen == s.View.Self():
		return refuse("this node must not hold the new key; run the command on another")
	case stolen == 0:
		return nil
	}
	return s.View.DecidesWithout(stolen)
}

// replace retires the newest authority of a generation, and returns the ledger as it was before. One command commits it,
// and the new key is durable before that.
func (s *Service) replace(ctx context.Context, generation uint32, stolen record.NodeID, ring *pairing.Keyring) (*certledger.Ledger, error) {
	change := certledger.Change{Generation: generation}
	if err := s.change(ctx, change); err != nil { // it enables the ledger during an upgrade
		return nil, err
	}
	s.shareWithAll(ctx, ring, stolen) // each node records what it has seen
	before := s.ledger()
	if err := s.knowsMembers(before, stolen); err != nil {
		return nil, err
	}
	next, err := pairing.NextAuthority(before)
	if err == nil {
		_, err = s.store(next.Key)
	}
	if err != nil {
		return nil, err
	}
	change = retirement(generation, ring, stolen, pairing.Certificates(next.Cert)[0].Raw)
	if err := s.change(ctx, change); err != nil {
		return nil, err
	}
	if !s.ledger().RetiredFor(stolen) { // another replacement came first; the client retries
		return nil, record.ErrNotReady
	}
	s.Events.Nameless().Info(board.EventConfig, "the certificate authority was replaced")
	return before, nil
}

// knowsMembers returns an error if a ledger lacks the key of a node that stays. A lone node has no link to lose, and
// regainKeys gives it another key.
func (s *Service) knowsMembers(l *certledger.Ledger, stolen record.NodeID) error {
	nodes := s.View.Members(s.View.Picture())
	if len(nodes) == 1 {
		return nil
	}
	for _, n := range nodes {
		if n.ID != stolen && !slices.ContainsFunc(l.Known, func(k certledger.Certificate) bool { return k.Node == n.ID }) {
			return refuse("%s would be cut off, because its certificate is not known yet; start or remove it first",
				s.View.NodeText(n.ID))
		}
	}
	return nil
}

// shareWithAll shares with every member but one, and returns the answers that came.
func (s *Service) shareWithAll(ctx context.Context, ring *pairing.Keyring, but record.NodeID) map[record.NodeID]shareAnswer {
	var mu sync.Mutex
	var wg sync.WaitGroup
	answers := map[record.NodeID]shareAnswer{}
	for _, n := range s.View.Members(s.View.Picture()) {
		if n.ID == but {
			continue
		}
		wg.Go(func() {
			if a, err := s.share(ctx, n, ring); err == nil {
				mu.Lock()
				defer mu.Unlock()
				answers[n.ID] = a
			}
		})
	}
	wg.Wait()
	return answers
}

// outcome brings all nodes up to date, and describes what has changed since before.
func (s *Service) outcome(ctx context.Context, before *certledger.Ledger, stolen record.NodeID) (r pairing.Replaced, _ error) {
	ring, err := s.store(nil)
	if err != nil || !ring.Replaced() {
		return r, err
	}
	answers, p := s.shareWithAll(ctx, ring, stolen), s.View.Picture()
	r = s.describe(p, before, p.Ledger(), stolen)
	for _, n := range s.View.Members(p) {
		if n.ID != stolen && !answers[n.ID].Trusts {
			r.Away = append(r.Away, n.ID)
		}
	}
	return r, nil
}

// Switch answers the request of that name. Every node must trust the newest authority first, or it would refuse the others.
func (s *Service) Switch(ctx context.Context, _ struct{}) (r pairing.Replaced, err error) {
	if !s.View.CaughtUp() {
		return r, record.ErrNotReady
	}
	if err := s.mayReplace(0); err != nil {
		return r, err
	}
	l := s.ledger()
	switch r, err = s.outcome(ctx, l, 0); {
	case err != nil:
		return r, err
	case !r.Replaced:
		return r, refuse("the authority was never replaced, so there is nothing to finish")
	case len(r.Away) > 0:
		return r, refuse("%s may not trust the new authority; start or remove it, or add %s to its own tls-ca",
			s.View.NodeText(r.Away[0]), pairing.NewestCAFile)
	}
	if err := s.change(ctx, certledger.Change{Generation: l.Generation, Finish: true}); err != nil {
		return r, err
	}
	return s.outcome(ctx, l, 0)
}

// MayRemove returns an error if the planned removal of a running node may take the last copy of the authority's key.
func (s *Service) MayRemove(ctx context.Context, id record.NodeID) error {
	p := s.View.Picture()
	if n := p.Node(id); n == nil || n.Witness || !s.paired() || !s.View.Up()[id] || len(p.NodesSorted()) == 1 {
		return nil
	}
	ring, err := s.keyring(secure.Pair{})
	if err != nil || !ring.OnCards() || (ring.CanSign() && id != s.View.Self()) {
		return err
	}
	answers := s.shareWithAll(ctx, ring, 0)
	answer, answered := answers[id]
	holdsNoKey := answered && !answer.CanSign
	otherCanSign := func(n *metadata.Node) bool { return n.ID != id && answers[n.ID].CanSign }
	if holdsNoKey || slices.ContainsFunc(p.NodesSorted(), otherCanSign) {
		return nil
	}
	return refuse("%s may have the only ca.key, which pairs new nodes. Start and upgrade all nodes, so that it passes the key on, "+
		"and try again", s.View.NodeText(id))
}
