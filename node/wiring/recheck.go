package wiring

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"edged/internal/rights"
	"edged/internal/text/brief"
	"edged/node/board"
)

// rechecker holds open connections to the present rules. The node calls recheck after any change of its settings, its
// certificates or the metadata, and every few seconds for certificates that expire.
type rechecker struct {
	// mu is held during a recheck. A reload holds mu too, so that no connection is judged by half of the new settings.
	mu sync.Mutex
	// policy is the policy by which the sign-ins were last checked.
	policy *rights.Policy
	// needsTLS is what the ports of clients demanded at the last recheck.
	needsTLS bool
	// ended has, for each cause, the client of each connection that the running recheck has closed.
	ended map[string][]string
}

// noteEnded counts a closed connection. Only a recheck leads here, so mu is held.
func (r *rechecker) noteEnded(client, cause string) {
	if r.ended == nil {
		r.ended = map[string][]string{}
	}
	r.ended[cause] = append(r.ended[cause], client)
}

// recheck closes the connections that the node would not admit now, and says so in events.
func (n *Node) recheck() { n.changeRules(nil) }

// changeRules is recheck after a change of the settings, which apply makes unless it is nil.
func (n *Node) changeRules(apply func()) {
	r := &n.ports.rechecker
	r.mu.Lock()
	defer r.mu.Unlock()
	if apply != nil {
		apply()
	}
	// The gap is read first, so that the connections are checked by rules that are at least as new.
	gap := n.admission.Missing()
	isCaughtUp := n.view.CaughtUp()
	n.ports.trust.Recheck()
	if isCaughtUp {
		n.admission.EndCatchUpWait()
	}
	if !n.admission.Knows() {
		n.admitClients(gap)
	}
	if needsTLS := n.ports.trust.ClientDemand().TLS; needsTLS != r.needsTLS {
		r.needsTLS = needsTLS
		n.reach.Guide().Wake() // The other nodes are out of reach for local programs without TLS, or no longer.
	}
	policy := n.admission.Policy()
	signInsChanged := policy != r.policy || apply != nil // The settings name the file of mqtt-users.
	if signInsChanged && !policy.Unknown {
		r.policy = policy
		n.ports.wire.Recheck()
		n.ports.kafkaServer.Recheck()
		n.ports.web.Recheck()
		n.mqtt.server().Recheck()
	}
	for _, cause := range slices.Sorted(maps.Keys(r.ended)) {
		text := endedText(cause, r.ended[cause])
		n.board.Events.AddAbout(board.EventMembership, text, nil) // The names of clients are often those of devices.
		n.log.Info(text)
	}
	r.ended = nil
}

// maxNamedClients bounds the clients that an event of endedText names.
const maxNamedClients = 3

// endedText is the event for the connections that were closed for one cause. clients has an entry for each connection.
func endedText(cause string, clients []string) string {
	names := slices.Compact(slices.Sorted(slices.Values(clients)))
	names = brief.Capped(names, maxNamedClients)
	return fmt.Sprintf("connections were ended because %s: %d, of %s", cause, len(clients), strings.Join(names, ", "))
}
