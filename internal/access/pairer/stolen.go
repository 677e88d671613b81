package pairer

import (
	"context"
	"fmt"
	"slices"

	"edged/internal/access/ledger"
	"edged/internal/access/pairing"
	"edged/internal/base/finding"
	"edged/record"
)

// removed returns the keys of the removed nodes whose cards still have a valid authority.
func (s *Service) removed() (keys []ledger.Certificate) {
	p := s.View.Picture()
	for _, l := range []*ledger.Ledger{p.Ledger(), s.pending()} {
		for _, k := range l.Known {
			if k.Node != 0 && p.Banned(k.Node) && !slices.ContainsFunc(keys, func(o ledger.Certificate) bool { return o.Node == k.Node }) {
				keys = append(keys, k)
			}
		}
	}
	return keys
}

// Removed answers the request of that name.
func (s *Service) Removed(_ context.Context, name string) (ids []record.NodeID, _ error) {
	if !s.View.CaughtUp() {
		return nil, record.ErrNotReady
	}
	for _, k := range s.removed() {
		if k.Name == name {
			ids = append(ids, k.Node)
		}
	}
	return ids, nil
}

// Members answers the request of that name. The ledger adds the nodes that an older release has removed.
func (s *Service) Members(context.Context, struct{}) ([]pairing.Member, error) {
	if !s.View.CaughtUp() {
		return nil, record.ErrNotReady
	}
	all := slices.Clone(s.updateRoster())
	for _, k := range s.removed() {
		if all.index(k.Node) < 0 {
			all = append(all, pairing.Member{ID: k.Node, Name: k.Name, Removed: true})
		}
	}
	return all, nil
}

// MayLockOut answers the request of that name.
func (s *Service) MayLockOut(_ context.Context, stolen record.NodeID) (_ struct{}, err error) {
	if stolen == s.View.Self() {
		err = refuse("%s cannot lock itself out; check the name, or run the command on another node", s.View.NodeText(stolen))
	}
	return struct{}{}, err
}

// Findings names the nodes that are still registered although their lockout has begun.
func (s *Service) Findings() (out []finding.Finding) {
	if !s.paired() {
		return nil
	}
	p, up := s.View.Picture(), s.View.Up()
	for _, n := range p.NodesSorted() {
		revoked := func(k ledger.Certificate) bool { return k.Node == n.ID && p.Revocations().Revokes(k.Name, 0, k.Sum) }
		if l := p.Ledger(); !up[n.ID] && (retiredFor(l, n.ID) || slices.ContainsFunc(l.Known, revoked)) {
			what := fmt.Sprintf("the certificate of %s is revoked, but its card has other keys that still work",
				s.View.NodeText(n.ID))
			out = append(out, finding.Failed(finding.Lockout, what, "run `edgectl node remove --stolen` for it"))
		}
	}
	return out
}
