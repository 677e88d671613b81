package pairer

import (
	"context"
	"net"
	"net/netip"
	"strconv"
	"time"

	"edged/internal/access/pairing"
	"edged/node/config"
)

// searchEvery is the least time between two broadcasts of a member that misses others.
const searchEvery = 3 * time.Second

// broadcasts returns where this node searches: at the default gossip port, and at its own. A node that advertises
// loopback does not search.
func (s *Service) broadcasts() []pairing.Broadcast {
	host, _, _ := net.SplitHostPort(s.Initial.GossipAddr) // Validate has checked it
	bound, err := netip.ParseAddr(host)
	if s.Simulated || net.ParseIP(s.Place().IP).IsLoopback() || err != nil && host != "" {
		return nil
	}
	return pairing.Broadcasts(bound, portIn(config.Default().GossipAddr), portIn(s.Gossip().Addr()))
}

func portIn(addr string) uint16 {
	_, text, _ := net.SplitHostPort(addr) // port 0 after an error, here and below
	port, _ := strconv.ParseUint(text, 10, 16)
	return uint16(port)
}

// AnswerSearch answers the broadcast of a device with a code, or of another member. mine is false for a packet of gossip.
func (s *Service) AnswerSearch(packet []byte, gossipPort uint16) (answer []byte, mine bool) {
	q, from, ok := pairing.ParseQuery(packet)
	switch {
	case !ok:
		return nil, false
	case from == 0:
		return q.Answer(s.codes.Keys(), portIn(s.NativeAddr())), true
	case from != s.View.Self() && (s.View.Picture().Node(from) != nil || s.LeftBehind(from)):
		// A former member must find the cluster to be stopped. A clone of the first node, with its secret, is silent.
		return q.Answer(s.searchKeys(), gossipPort), true
	}
	return nil, true
}

// searchKeys returns the keys of a search among members: the cluster's secrets, or its id if it has none.
func (s *Service) searchKeys() [][]byte {
	file, err := s.Settings().ClusterSecrets()
	if keys := s.Trust.GossipKeys(file); len(keys) > 0 || err != nil {
		return keys
	}
	id := s.View.Picture().ClusterID()
	return [][]byte{id[:]}
}

// KnownMembers returns the gossip addresses to try: the saved ones, and those that a broadcast finds.
// Nodes may know each other only by address, and all addresses may change while the power is off.
func (s *Service) KnownMembers(ctx context.Context) ([]string, error) {
	addrs, err := s.SavedMembers()
	if addrs == nil && !s.Initial.Paired("join") { // an explicit join may name other nodes than the one that paired this one
		result, _, _ := pairing.Read(s.Data) // New has read it
		addrs = result.Settings["join"]
	}
	nodes := len(s.View.Picture().NodesSorted())
	if nodes < 2 || len(s.View.Up()) >= nodes || time.Since(s.searched) < searchEvery {
		return addrs, err
	}
	s.searched = time.Now()
	if keys := s.searchKeys(); len(keys) > 0 {
		addrs = append(pairing.Search(ctx, keys[0], s.View.Self(), s.broadcasts()), addrs...)
	}
	return addrs, err
}
