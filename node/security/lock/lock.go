// Package lock describes what the running nodes of a cluster require of other machines. Doctor and the page show its
// [Report].
//
// For example, pi1 and pi2 require a password and TLS on their Kafka ports, and pi3 requires only a password. The report
// then has two rows for Kafka, each with its nodes, and a warning that names pi3.
//
// The warnings are no findings of package judge. An open cluster may be the owner's choice, and is still well.
package lock

import (
	"context"
	"strings"
	"time"

	"edged/internal/admin"
	"edged/record"
)

// The values of Port.Protocol, in the order of a report.
const (
	Native = "native"
	Kafka  = "Kafka"
	HTTP   = "HTTP"
	// Metrics is the HTTP port, as a scraper of /metrics connects to it.
	Metrics = "metrics"
	MQTT    = "MQTT"
	// Nodes is the native port, as another node connects to it.
	Nodes  = "nodes"
	Gossip = "gossip"
)

var protocols = []string{Native, Kafka, HTTP, Metrics, MQTT, Nodes, Gossip}

// Needs is what a connection from another machine has to bring.
type Needs struct {
	Password    bool `json:"password"`
	TLS         bool `json:"tls"`
	Certificate bool `json:"certificate"`
	Secret      bool `json:"secret"` // the cluster secret
}

// words returns the name of each need.
func (n Needs) words() (all []string) {
	if n.Password {
		all = append(all, "password")
	}
	if n.TLS {
		all = append(all, "TLS")
	}
	if n.Certificate {
		all = append(all, "certificate")
	}
	if n.Secret {
		all = append(all, "secret")
	}
	return all
}

// Port is one listener of a running node.
type Port struct {
	Protocol string `json:"protocol"`
	Number   int32  `json:"number"`
	Loopback bool   `json:"loopback"` // only the node's own machine reaches the port
	Needs
	// Anonymous means that an MQTT client may do without a password, and then has the rules for anonymous clients.
	Anonymous bool `json:"anonymous"`
	// NeedsAnonymousRule means that, with users, anonymous clients get in only if a rule names them.
	NeedsAnonymousRule bool `json:"needs_anonymous_rule,omitempty"`
	// NodesOnly means that there are no users yet, and that the port refuses all machines but those of the nodes.
	NodesOnly bool `json:"nodes_only,omitempty"`
	// PublicAnonymous means that an MQTT listener takes anonymous clients at the node's public address.
	PublicAnonymous bool `json:"public_anonymous,omitempty"`
}

// isOpen reports whether any other machine may connect, and is then bound by no rule.
func (p Port) isOpen() bool {
	asksWho := p.Password || p.Certificate || p.Secret || p.Anonymous
	return !p.Loopback && !p.NodesOnly && !asksWho
}

// requires says in a few words what the port requires of other machines.
func (p Port) requires() string {
	if p.Loopback {
		return "this machine only"
	}
	if p.NodesOnly {
		return "the nodes' machines only"
	}
	words := p.words()
	if p.Anonymous && p.Password {
		words[0] = "password or anonymous"
	} else if p.Anonymous {
		words = append(words, "anonymous by rules")
	}
	switch {
	case len(words) == 0:
		return "open, no credential"
	case p.isOpen():
		return "TLS, open, no credential"
	}
	return strings.Join(words, ", ")
}

// State says whether a node has described its ports.
type State string

// The states of a node.
const (
	Running State = "running"
	Away    State = "away" // The node has not answered.
)

// Node is the answer of one node.
type Node struct {
	ID    record.NodeID `json:"id"`
	Name  string        `json:"name"`
	State State         `json:"state"`
	Ports []Port        `json:"ports"`
	// Paired is true if the node's certificate comes from pairing, whose authority a request can replace.
	Paired bool `json:"paired"`
	// PublicAddress is an address of the machine that the internet routes to, or empty.
	PublicAddress string `json:"public_address,omitempty"`
	// OpenTo is the setting open-to, in order. Empty means open to all.
	OpenTo []string `json:"open_to,omitempty"`
	// OpenGateway is the gateway of the node's container, if the entry lan of open-to lets it in.
	OpenGateway string `json:"open_gateway,omitempty"`
	// OpenCodes counts the node's pairing codes with which a device can still join.
	OpenCodes int32 `json:"open_codes"`
}

// Cluster has the answers of all nodes.
type Cluster struct {
	HasUsers bool   `json:"has_users"`
	Nodes    []Node `json:"nodes"`
	// UsersWithheld is true if the client that has asked may not list the users. Its attempt would count as a refusal.
	UsersWithheld bool `json:"users_withheld,omitempty"`
}

// Describe asks all nodes what they require.
var Describe = admin.Define[struct{}, Cluster]("lock.describe", admin.Describe)

// lookTimeout bounds Look. The answering node waits less for the other nodes.
const lookTimeout = 3 * time.Second

// Look asks a cluster for its report.
func Look(ctx context.Context, client admin.Client) (*Report, error) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	cluster, err := Describe.Call(ctx, client, struct{}{})
	if err != nil {
		return nil, err
	}
	return cluster.Report(), nil
}
