package refusals

import (
	"fmt"
	"strings"
)

// Account says what a node knows under the name that a client has given.
type Account uint8

// The accounts.
const (
	Unknown      Account = iota // No user has the name.
	OfCluster                   // A user of the cluster has the name.
	OfFile                      // Only the file of mqtt-users has the name.
	WithoutSCRAM                // The user has no key for the client's mechanism of SCRAM.
)

// Secret says what a client has sent as its password.
type Secret uint8

// The secrets.
const (
	Unseen     Secret = iota // The node cannot compare the password with the users' names, as with SCRAM.
	NoPassword               // The password is missing or empty.
	UserName                 // The password is the name of a user.
	OtherText                // The password is any other text.
)

// SignIn describes the name and the password that a client has given. It does not hold the password.
//
// An owner who swaps the two fields of a device sends the password as the name. So the log and the events never quote
// an unknown name. The refusals, which fewer users may read, quote such a name only if nothing hints at a swap.
type SignIn struct {
	Name    string
	Account Account
	Secret  Secret
}

// Shown returns a text of the client, such as its name or its id, as the refusals may show the text.
func (s SignIn) Shown(text string) string {
	mayBeSwapped := s.Secret == Unseen || s.Secret == UserName
	if mayBeSwapped {
		return s.Logged(text)
	}
	return text
}

// Logged returns a text of the client as the log may show the text: empty, if the text holds an unknown name.
func (s SignIn) Logged(text string) string {
	if s.Account == Unknown && s.Name != "" && strings.Contains(text, s.Name) {
		return ""
	}
	return text
}

// Cause returns why the check of the password has failed.
func (s SignIn) Cause(protocol Protocol) Cause {
	switch {
	case s.Account == Unknown:
		return s.causeOfUnknown()
	case s.Account == OfFile && protocol != MQTT:
		return Cause{Password, "the user is only in mqtt-users, which holds for MQTT alone",
			"Add a user of the cluster with `edgectl user add`."}
	case s.Account == WithoutSCRAM:
		return Cause{Password, "the user's password is not stored for this mechanism of SCRAM",
			"Set the password again with `edgectl user passwd`."}
	case s.Secret == NoPassword:
		return Cause{Password, "the password is missing", "Enter the user's password in the client."}
	case s.Account == OfFile:
		return Cause{Password, "the password is wrong",
			"Correct the password in the client, or in the file of the setting mqtt-users."}
	}
	return Cause{Password, "the password is wrong",
		"Correct the password in the client, or set a new password with `edgectl user passwd`."}
}

// NoUsers is the cause for a client on a machine that a cluster without users does not serve.
var NoUsers = Cause{
	Kind: Password, Reason: "there are no users yet, and this machine needs one",
	Advice: "Add yourself with `sudo edgectl user add NAME`, and then a user for the client. " +
		"For devices that cannot send a password, see the setting open-to.",
}

func (s SignIn) causeOfUnknown() Cause {
	const advice = "Correct the user name in the client, or add the user with `edgectl user add`. " +
		"`edgectl user list` shows the users."
	switch {
	case s.Name == "":
		return Cause{Kind: Password, Reason: "the user name is missing or cannot be read"}
	case s.Secret == UserName:
		return Cause{Password, "the user name and the password may be swapped, so the name is not shown",
			"Exchange the user name and the password in the client."}
	case s.Secret == Unseen:
		return Cause{Password, "the user is not known; the name is not shown, because it could be a password", advice}
	case strings.TrimSpace(s.Name) != s.Name:
		reason := fmt.Sprintf("the user %.80q is not known; the name begins or ends with a space", s.Name)
		return Cause{Password, reason, advice}
	}
	return Cause{Password, fmt.Sprintf("the user %.80q is not known", s.Name), advice}
}
