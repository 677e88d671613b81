// Package refusals counts the clients that a node has turned away, and says what to do about each.
//
// A sensor at 10.0.0.7 tries a wrong password three times. The MQTT server adds three refusals to its node's [Table],
// which then has one [Line] with the count 3. If that address goes on to try a thousand names, it keeps the lines of
// the last 16 names, and the lines of other addresses stay.
package refusals

import (
	"fmt"
	"time"

	"edged/internal/admin"
	"edged/record"
)

// Protocol is what a client has spoken.
type Protocol string

// The protocols whose refusals are counted.
const (
	MQTT  Protocol = "MQTT"
	Kafka Protocol = "Kafka"
)

// Kind is the class of a refusal. Programs read its values.
type Kind string

// The kinds.
const (
	Password  Kind = "password"   // The sign-in has failed, or is missing.
	Right     Kind = "right"      // No rule allows the request.
	TLS       Kind = "tls"        // TLS has failed, or is missing.
	Limit     Kind = "limit"      // The client has met a limit.
	Malformed Kind = "malformed"  // The client has broken the protocol.
	KeepAlive Kind = "keep_alive" // The client was silent for too long.
	TakenOver Kind = "taken_over" // Another connection has the client's id.
	NotLeader Kind = "not_leader" // The client has ignored its redirects.
	Outage    Kind = "outage"     // The node could not store the client's messages or its session.
)

// Refusal says who was turned away, and why. No field may hold a password or a payload.
type Refusal struct {
	Protocol Protocol `json:"protocol"`
	Kind     Kind     `json:"kind"`
	// Address is the client's address without its port.
	Address string `json:"address"`
	// User and Client are the user name and the client id that were given. Each may be empty.
	User   string `json:"user"`
	Client string `json:"client"`
	// Reason is a clause that names the cause.
	Reason string `json:"reason"`
	// Advice says what to do. A Table replaces an empty advice by the usual advice for the kind.
	// Commands stand in backticks. A text of the client stands here only if it is plain; see AdviseRule.
	Advice string `json:"advice"`
}

// Cause is the part of a Refusal that does not name the client. The zero value is no refusal.
type Cause struct {
	Kind           Kind
	Reason, Advice string
}

// Of returns the refusal of a client for this cause.
func (c Cause) Of(address, user, client string) Refusal {
	return Refusal{Kind: c.Kind, Address: address, User: user, Client: client, Reason: c.Reason, Advice: c.Advice}
}

// Line is the last refusal of one kind for one client, with the number of such refusals.
type Line struct {
	Node string `json:"node"`
	Refusal
	Count int64     `json:"count"`
	Last  time.Time `json:"last"`
	// SeveralClients is true if the refusals had several client ids, of which the table has seen none again. Client is
	// then the last of the ids, and OtherClients has some of those before it, the newest first.
	SeveralClients bool     `json:"several_clients,omitempty"`
	OtherClients   []string `json:"other_clients,omitempty"`
	// SignedInSince is true if the client has signed in after its last failed sign-in or failed TLS.
	SignedInSince bool `json:"signed_in_since,omitempty"`
	// Ages says how long ago Client and each of OtherClients were refused, because the nodes' clocks may differ. Only
	// nodes exchange the ages, and release 0.13 sends none.
	Ages []time.Duration `json:"-"`
}

// Listing has the lines of a cluster, the newest first.
type Listing struct {
	Refusals []Line `json:"refusals"`
	// Missing names the nodes that are away, or whose release counts no refusals.
	Missing []string `json:"missing"`
}

// List asks a node for the refusals of all nodes. Its handler also applies CheckReader.
var List = admin.Define[struct{}, Listing]("refusals.list", admin.Describe)

// CheckReader returns an error unless a client may read the full texts of events, as refusals name clients and topics.
func CheckReader(r admin.Reader) error {
	if r.Sees(nil) {
		return nil
	}
	return fmt.Errorf("%w: refusals name clients and topics, so this user needs the rights to describe all topics "+
		"and to read '#', and no rule that denies reading", record.ErrForbidden)
}

// usualAdvice returns what helps against most refusals of a kind.
func usualAdvice(protocol Protocol, kind Kind) string {
	switch kind {
	case Password:
		if protocol == Kafka {
			return "Check the client's user, password and SASL settings. `edgectl user list` shows the users."
		}
		return "Check the client's user name and password. `edgectl user list` shows the users."
	case Right:
		return "Correct the client, or add a rule with `edgectl acl allow`. `edgectl acl list` shows the rules."
	case TLS:
		return "Check the client's port, TLS settings and certificates. " +
			"`edgectl doctor --all` shows what each port requires."
	case Limit:
		return "Make the client ask for less, or raise the limit. `edgectl status` names a client at a limit."
	case KeepAlive:
		return "Check the client's power and network, or give the client a longer keep-alive."
	case TakenOver:
		return "Give each client an id of its own. A client that has only reconnected needs no change."
	case UnknownTopic:
		return "Correct the name in the client, or create the topic. `edgectl topic list` shows the topics."
	case NotLeader:
		return "The node has made the client connect again. If the count grows, restart the client, and check that " +
			"it reaches each node at the address in `edgectl node list`. Reserve those addresses in the router."
	default:
		return "Check that the client speaks MQTT 3.1, 3.1.1 or 5.0 to this port, or update its software."
	}
}
