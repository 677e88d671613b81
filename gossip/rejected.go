package gossip

import (
	"fmt"
	"net"
	"regexp"
	"strings"
	"sync"
	"time"
)

// Bounds of the log lines about nodes that are of another cluster or have another secret. They try
// again every few seconds, for as long as they are set up wrongly.
const (
	rejectionLogInterval = 10 * time.Minute // for each of them
	maxRejectedPeers     = 32
)

// excuseLasts is how long Excuse holds.
const excuseLasts = time.Minute

// Excuse says that a removed node runs at an IP address. For a minute, Stats leaves out that this host has another secret.
func (g *Gossip) Excuse(host string) { g.members.excuse(host) }

// rejectedPeerLog rate-limits the warnings about rejected peers. memberlist gives the reason only in its log, so
// parseRejection parses that. Check the patterns below after an update of memberlist.
type rejectedPeerLog struct {
	mu     sync.Mutex
	logged map[string]time.Time // by host and reason; at most maxRejectedPeers
}

var (
	lineLabel = regexp.MustCompile(`unacceptable label "(.+)": from=(\S+)`)
	lineCrypt = regexp.MustCompile(`(?:Decrypt packet failed|failed to receive): .*crypt.* from=(\S+)`)
)

const otherSecretText = "a node with another cluster secret, or none on one side, wants to join; " +
	"a removed node must stay out, and `edgectl pair` admits a new one"

// parseRejection parses a line of memberlist's log. The text is empty unless the line reports a misconfigured peer.
func parseRejection(line string) (host, text string) {
	if m := lineLabel.FindStringSubmatch(line); m != nil {
		name := m[1][:min(len(m[1]), maxClusterName)]
		return hostOf(m[2]), fmt.Sprintf("a node of another cluster name (\"%s\") wants to join; give both the same cluster, or take this node's address out of its join list", name)
	}
	if m := lineCrypt.FindStringSubmatch(line); m != nil {
		return hostOf(m[1]), otherSecretText
	}
	return "", ""
}

func hostOf(addr string) string {
	if host, _, err := net.SplitHostPort(strings.TrimSuffix(addr, ":")); err == nil {
		return host
	}
	return addr
}

// due reports whether to log a rejection now.
func (k *rejectedPeerLog) due(host, text string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	who := host + " " + text
	if last, ok := k.logged[who]; ok && time.Since(last) < rejectionLogInterval {
		return false
	}
	for old, at := range k.logged {
		if time.Since(at) >= rejectionLogInterval {
			delete(k.logged, old)
		}
	}
	if len(k.logged) >= maxRejectedPeers {
		return false // a flood, whose start was logged
	}
	if k.logged == nil {
		k.logged = map[string]time.Time{}
	}
	k.logged[who] = time.Now()
	return true
}
