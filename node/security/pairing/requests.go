package pairing

import (
	"edged/internal/admin"
	"edged/node/metadata/certledger"
	"edged/record"
)

// The native requests about the authority and the ledger.
var (
	Replace = admin.Define[ReplaceRequest, Replaced]("authority.replace", admin.Alter).Audited("asked for a new certificate authority")
	Switch  = admin.Define[struct{}, Replaced]("authority.finish", admin.Alter).Audited("moved the nodes to the newest certificate authority")
	Allow   = admin.Define[AllowRequest, struct{}]("certificate.allow", admin.Alter).Audited("allowed a certificate")
	// Knows reports whether the cluster knows a certificate with a name, or with a fingerprint in hex.
	Knows = admin.Define[string, bool]("certificate.knows", admin.Describe)
	// Removed returns the removed nodes with a name, unless the authority was replaced since.
	Removed = admin.Define[string, []record.NodeID]("certificate.removed", admin.Describe)
	// Lockout says how the cluster locks out removed nodes. For the id of a removed node it waits briefly for the
	// outcome.
	Lockout = admin.Define[record.NodeID, LockoutState]("authority.lockout", admin.Describe)
	// Generation returns the number of replacements so far.
	Generation = admin.Define[struct{}, uint32]("authority.generation", admin.Describe)
)

// ReplaceRequest asks for a new authority. Either field makes it safe to repeat.
type ReplaceRequest struct {
	Stolen     record.NodeID `json:"stolen"`     // replace it only if the cards have its key, or if it expires soon
	Generation uint32        `json:"generation"` // without Stolen: the answer to Generation
}

// Replaced is the outcome of Replace or Switch.
type Replaced struct {
	Replaced bool            `json:"replaced"`
	Exposed  bool            `json:"exposed"`           // unknown certificates of the old authority are refused
	KeyLost  bool            `json:"key_lost"`          // the old authority cannot sign for new nodes
	Full     bool            `json:"full"`              // the ledger may lack certificates that are in use
	Dir      string          `json:"dir,omitempty"`     // of ca.crt, on the node that answers
	Kept     int             `json:"kept"`              // known certificates of clients
	OnCard   []string        `json:"on_card,omitempty"` // names of those whose key was made on the stolen card
	Dropped  []string        `json:"dropped,omitempty"` // name and fingerprint of those first seen after the node vanished
	Nodes    []string        `json:"nodes,omitempty"`   // names of the nodes that stay
	Away     []record.NodeID `json:"away,omitempty"`    // nodes that do not have the change yet
}

// LockoutState is the answer to Lockout.
type LockoutState struct {
	Automatic    bool `json:"automatic"`     // the node is paired, so the cluster locks out each removed node
	NewAuthority bool `json:"new_authority"` // a lockout replaces the authority
	Done         bool `json:"done"`          // the node of the request is locked out
	// OwnersKeys is true if each card has tls-ca-key, so that no command locks a card out.
	OwnersKeys bool `json:"owners_keys,omitempty"`
}

// AllowRequest makes a certificate known, and exempts it from the revocation of its name.
type AllowRequest struct {
	Cert []byte         `json:"cert,omitempty"` // DER
	Sum  certledger.Sum `json:"sum"`            // without Cert
	// New is set if edgectl cert has just made it. Nobody has examined it then, so a retired authority's stays refused.
	New bool `json:"new"`
}
