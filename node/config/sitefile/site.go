// Package sitefile reads and writes a site file, which declares the users, rules, quotas and topics of a cluster.
// Package declared applies it.
//
//	site.go   what a file declares, and the requests of edgectl
//	read.go   reads a file, and names the line of each fault
//	table.go  takes typed values out of TOML
//	write.go  writes a running site as a file
//	rule.go   the words of a rule
//	hash.go   the text of a password's keys
package sitefile

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"edged/internal/admin"
	"edged/internal/login"
	"edged/internal/rights"
	"edged/internal/text/units"
	"edged/internal/text/when"
	"edged/node/metadata"
	"edged/record"
)

// MaxNewUsers is about how many users with a password fit into the one command that applies a revision.
const MaxNewUsers = 800

var (
	// Apply makes the cluster agree with a site.
	Apply = admin.Define[Request, Result]("site.apply", admin.Alter).Large()
	// Export returns the running site. It needs the right of a backup, because it has the keys of the passwords.
	Export = admin.Define[struct{}, Site]("site.export", admin.Alter).
		Audited("copied the password keys, for a site file")
)

// Request is the body of Apply.
type Request struct {
	Site   Site `json:"site"`
	DryRun bool `json:"dry_run"`
}

// Result says what Apply has done, or would do.
type Result struct {
	Revision int64 `json:"revision"`
	// Changed is also true if the site has only noted a new revision, or new declared names.
	Changed bool     `json:"changed"`
	Changes []string `json:"changes"`
	// LeftOut has the reason for each topic that stays as it is, although the file differs.
	LeftOut []string `json:"left_out"`
}

// Site is the content of a file. Its lists are in the order of the names.
type Site struct {
	Revision int64   `json:"revision"`
	Users    []User  `json:"users"`
	Topics   []Topic `json:"topics"`
	// Undeclared names what an exported site has and no file can declare.
	Undeclared []string `json:"undeclared,omitempty"`
	// Warnings name the files with secrets that every account can read.
	Warnings []string `json:"-"`
}

// User is a name with all its rules and its quota. A name without Keys and Password cannot sign in by password.
type User struct {
	Name  string        `json:"name"`
	Admin bool          `json:"admin,omitempty"`
	Keys  []rights.Key  `json:"keys,omitempty"`
	Rules []rights.Rule `json:"rules,omitempty"`
	// Write and Read are the quota in bytes a second, or 0.
	Write int64 `json:"write,omitempty"`
	Read  int64 `json:"read,omitempty"`

	// Password never leaves the process.
	Password string `json:"-"`
	// Probe is the password's key for the salt that the user has now. It is empty if the user has no such salt, and nil
	// if Keys are to be compared as they are.
	Probe *rights.Key `json:"probe,omitempty"`
}

// HasPassword reports whether the name is that of a user who signs in by password.
func (u User) HasPassword() bool { return len(u.Keys) > 0 || u.Password != "" }

// StandsForMany reports whether a name of rules is that of all users or of anonymous clients.
func StandsForMany(name string) bool { return name == rights.Everybody || name == rights.AnonymousUser }

// Topic has what the file says of a topic.
type Topic struct {
	Name string `json:"name"`
	// Partitions is 0 if the file does not name their number.
	Partitions int32             `json:"partitions,omitempty"`
	Settings   map[string]string `json:"settings,omitempty"`
	// AcceptLoss has the settings that may delete records, each with the one value that may.
	AcceptLoss map[string]string `json:"accept_loss,omitempty"`
}

// Derive makes the keys and the probes of the passwords, for a node that must not learn those passwords. salts has
// the present salt of each user; see login.SaltOf.
func (s *Site) Derive(salts map[string]rights.Key) (err error) {
	for i := range s.Users {
		u := &s.Users[i]
		if u.Password == "" {
			continue
		}
		if u.Keys == nil {
			u.Keys, err = login.NewKeys(u.Password)
		}
		if err != nil {
			return fmt.Errorf("user %s: %w", u.Name, err)
		}
		u.Probe = new(login.Probe(salts[u.Name], u.Password))
	}
	return nil
}

// Advice returns what may be unintended in a file that has no fault.
func (s Site) Advice() (all []string) {
	if !slices.ContainsFunc(s.Users, func(u User) bool { return u.Admin }) {
		all = append(all, "the site file has no admin, so only root on a node can manage a site that starts from it; "+
			"give a user admin = true")
	}
	withPassword := slices.DeleteFunc(slices.Clone(s.Users), func(u User) bool { return !u.HasPassword() })
	if len(withPassword) > MaxNewUsers {
		all = append(all, fmt.Sprintf("the site file has %d users, and one revision may add about %d; "+
			"a new site would refuse the file", len(withPassword), MaxNewUsers))
	}
	return all
}

// Check returns an error that names every fault of a site. A node checks what a client has sent.
func (s Site) Check() error {
	faults := []error{checkRevision(s.Revision), checkUserCount(len(s.Users))}
	for i, u := range s.Users {
		if i > 0 && u.Name <= s.Users[i-1].Name {
			faults = append(faults, errors.New("the users are not in order"))
		}
		faults = append(faults, u.check())
		for _, rule := range u.Rules {
			faults = append(faults, u.checkRule(rule))
		}
	}
	for _, t := range s.Topics {
		faults = append(faults, t.check())
	}
	if err := errors.Join(faults...); err != nil {
		return invalid(err.Error())
	}
	return nil
}

func invalid(text string) error {
	return &record.Error{Code: record.ErrInvalidConfig.Code, Message: text}
}

func checkRevision(revision int64) error {
	if revision < 1 {
		return errors.New("the file needs a first line such as revision = 1")
	}
	return nil
}

func checkUserCount(count int) error {
	if count > metadata.MaxDeclaredNames {
		return fmt.Errorf("the file declares %d users; at most %d are allowed, and one revision may add about %d",
			count, metadata.MaxDeclaredNames, MaxNewUsers)
	}
	return nil
}

func (u User) check() error {
	if u.Admin && !u.HasPassword() {
		return errors.New("an admin needs a password")
	}
	var faults []error
	if u.HasPassword() || u.Name == "" {
		faults = append(faults, rights.CheckName(u.Name))
	}
	for _, k := range u.Keys {
		faults = append(faults, k.Check())
	}
	return cmp.Or(faults...)
}

func (u User) checkRule(rule rights.Rule) error {
	if u.Admin && rule.Deny {
		return errors.New("no deny rule binds an admin")
	}
	rule.User = u.Name
	return rule.Check()
}

func (t Topic) check() error {
	if rights.IsReservedTopic(t.Name) {
		return errors.New("this topic is the cluster's own")
	}
	if _, isSet := t.Settings[metadata.UpstreamPaused]; isSet { // A restore pauses, and a file must not undo that.
		return errors.New("upstream.paused cannot be declared; use edgectl upstream pause")
	}
	_, err := metadata.ParseConfigs(t.Settings)
	return cmp.Or(metadata.ValidTopicName(t.Name), err)
}

// PlainNumber turns 7d into milliseconds for a setting such as retention.ms, and 500MB into bytes for a setting such as
// retention.bytes. It leaves all other values as they are.
func PlainNumber(key, value string) (string, error) {
	if _, err := strconv.ParseInt(value, 10, 64); err == nil || value == "" {
		return value, nil
	}
	switch {
	case strings.HasSuffix(key, ".ms"):
		d, err := when.Duration(value)
		return strconv.FormatInt(d.Milliseconds(), 10), err
	case strings.HasSuffix(key, ".bytes"):
		n, err := units.Bytes(value)
		return strconv.FormatInt(n, 10), err
	}
	return value, nil
}
