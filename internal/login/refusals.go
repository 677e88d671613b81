package login

import (
	"strings"
	"sync"
	"time"

	"edged/internal/refusals"
)

// refusalTable is the one table of refusals that a node has.
type refusalTable struct {
	mu    sync.Mutex
	table refusals.Table
}

// TurnedAway counts a refusal in the table that Refusals returns. It makes no event, and never blocks.
func (d *Desk) TurnedAway(r refusals.Refusal) {
	d.refusals.mu.Lock()
	defer d.refusals.mu.Unlock()
	d.refusals.table.Add(r, time.Now())
}

// SignedIn notes in that table that a client has got in. client is its id as a refusal would have it.
func (d *Desk) SignedIn(protocol refusals.Protocol, address, user, client string) {
	d.refusals.mu.Lock()
	defer d.refusals.mu.Unlock()
	d.refusals.table.SignedIn(refusals.Client{Protocol: protocol, Address: address, User: user, ID: client}, time.Now())
}

// Replies says which of some refused clients have signed in at this node since.
func (d *Desk) Replies(questions []refusals.Question) []refusals.Reply {
	d.refusals.mu.Lock()
	defer d.refusals.mu.Unlock()
	return d.refusals.table.Replies(questions, time.Now())
}

// Refusals returns who was turned away, the newest line first.
func (d *Desk) Refusals() []refusals.Line {
	d.refusals.mu.Lock()
	defer d.refusals.mu.Unlock()
	return d.refusals.table.Lines(time.Now())
}

// Describe returns what the refusals and the log need to know of a name and a password. It does not check the password.
func (d *Desk) Describe(name string, password []byte) refusals.SignIn {
	s := refusals.SignIn{Name: name, Account: d.accountOf(name), Secret: refusals.OtherText}
	switch policy := d.policy(); {
	case len(password) == 0:
		s.Secret = refusals.NoPassword
	case policy != nil && policy.Unknown:
		s.Secret = refusals.Unseen
	case d.isUser(string(password)), d.isUser(strings.TrimSpace(string(password))):
		s.Secret = refusals.UserName
	}
	return s
}

// Describe is Desk.Describe for the name in the client's first message.
func (c *Conversation) Describe() refusals.SignIn {
	s := refusals.SignIn{Name: c.User(), Account: c.d.accountOf(c.User()), Secret: refusals.Unseen}
	if s.Account == refusals.OfCluster && !c.real {
		s.Account = refusals.WithoutSCRAM
	}
	return s
}

func (d *Desk) isUser(name string) bool { return d.accountOf(name) != refusals.Unknown }

func (d *Desk) accountOf(name string) refusals.Account {
	switch {
	case d.policy().User(name) != nil:
		return refusals.OfCluster
	case d.IsFileUser(name):
		return refusals.OfFile
	}
	return refusals.Unknown
}
