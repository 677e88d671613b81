package sharedaddr

import (
	"net/netip"
	"sync"
	"time"
)

// Leased is the site's shared address, while a holder on this machine has a lease.
type Leased struct {
	mu           sync.Mutex
	addr         netip.Addr // It is invalid without a lease.
	refusesUntil time.Time
}

// Get returns the address, which is invalid without a lease.
func (s *Leased) Get() netip.Addr {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.addr
}

// Is reports whether the local ip:port of a connection is at the shared address.
func (s *Leased) Is(local string) bool {
	addr := s.Get()
	at, err := netip.ParseAddrPort(local)
	return addr.IsValid() && err == nil && at.Addr().Unmap() == addr
}

// Refuses reports whether a connection is at the shared address while the node hands that over.
func (s *Leased) Refuses(local string) bool {
	s.mu.Lock()
	handsOver := time.Now().Before(s.refusesUntil)
	s.mu.Unlock()
	return handsOver && s.Is(local)
}

// Swap replaces the address if it is old, and reports whether it was.
func (s *Leased) Swap(old, next netip.Addr) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.addr != old {
		return false
	}
	s.addr = next
	return true
}

// RefuseFor begins a handover of that length.
func (s *Leased) RefuseFor(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refusesUntil = time.Now().Add(d)
}
