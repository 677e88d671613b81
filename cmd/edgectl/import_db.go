package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"edged/client"
	"edged/internal/mqtt/mosquitto"
	"edged/record"
	wiremqtt "edged/transport/mqtt"
	"edged/transport/wire"
	"edged/units"

	"github.com/urfave/cli/v2"
)

const (
	// dbRequestBytes is how much one request of an import carries, unless one entry is larger.
	dbRequestBytes = 512 << 10
	// maxDBLines bounds the notes and the refusals that name a client or a topic.
	maxDBLines = 20
)

// dbPlan is what a mosquitto.db has for an import.
type dbPlan struct {
	Retained      int      `json:"retained"`
	RetainedBytes int64    `json:"retained_bytes"`
	Largest       int      `json:"largest_bytes"` // payload
	Sessions      int      `json:"sessions"`
	Subscriptions int      `json:"subscriptions"`
	MostFilters   int      `json:"most_filters"` // of one session
	Queued        int      `json:"queued"`
	Notes         []string `json:"notes"` // what is not imported

	dollarRoots []string
}

func (p dbPlan) String() string {
	return fmt.Sprintf("%s (%d KiB), %s with %s and %s", units.Count(p.Retained, "retained message"), (p.RetainedBytes+1023)>>10,
		units.Count(p.Sessions, "session"), units.Count(p.Subscriptions, "subscription"), units.Count(p.Queued, "queued message"))
}

// withDB opens a mosquitto.db.
func withDB(path string, use func(*mosquitto.DB) error) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	} else if !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a file", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	if info, err = f.Stat(); err != nil { // mosquitto may have replaced it meanwhile
		return err
	}
	db, err := mosquitto.ReadDB(f, info.Size())
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return use(db)
}

// planDB counts what importDB would send. It needs no cluster.
func planDB(path string, bridges map[string]string) (dbPlan, error) {
	p, now := dbPlan{Notes: []string{}}, time.Now()
	err := withDB(path, func(db *mosquitto.DB) error {
		if db.Autosaved {
			p.Notes = append(p.Notes, "mosquitto was running when it wrote "+path+", so later changes are missing; stop it first")
		}
		for _, m := range db.Retained {
			if !m.Expired(now) {
				p.Retained, p.RetainedBytes, p.Largest = p.Retained+1, p.RetainedBytes+int64(m.Size), max(p.Largest, m.Size)
			}
		}
		var err error
		if p.dollarRoots, err = db.DollarRoots(); err != nil {
			return err
		}
		if err := p.addBridges(db, bridges, now); err != nil {
			return err
		}
		dropBridges(db, bridges)
		return p.addSessions(db, now)
	})
	return p, err
}

// dropBridges removes the sessions that mosquitto keeps for its own bridges. No client would ever resume them.
func dropBridges(db *mosquitto.DB, bridges map[string]string) {
	db.Sessions = slices.DeleteFunc(db.Sessions, func(s *mosquitto.DBSession) bool {
		_, ok := bridges[s.Client]
		return ok
	})
}

func (p *dbPlan) addSessions(db *mosquitto.DB, now time.Time) error {
	var clients, unnamed int // that lose queued messages, and the messages of those that no note names
	for _, s := range db.Sessions {
		if s.Lifetime(now) == 0 {
			continue
		}
		queue, err := db.Queue(s, now, wire.MaxMQTTImportQueue)
		if err != nil {
			return err
		}
		p.Sessions, p.Queued = p.Sessions+1, p.Queued+queue.Count
		p.Subscriptions, p.MostFilters = p.Subscriptions+len(s.Subscriptions), max(p.MostFilters, len(s.Subscriptions))
		if queue.Lost == 0 {
			continue
		} else if clients++; clients > maxDBLines {
			unnamed += queue.Lost
			continue
		}
		p.Notes = append(p.Notes, fmt.Sprintf("client %.80q loses %s: it keeps the newest %d KiB that its own filters match",
			s.Client, units.Count(queue.Lost, "queued message"), wire.MaxMQTTImportQueue>>10))
	}
	if unnamed > 0 {
		p.Notes = append(p.Notes, fmt.Sprintf("so do %s, with %s", units.Count(clients-maxDBLines, "more client"), units.Count(unnamed, "message")))
	}
	return nil
}

// dbResult is what an import did.
type dbResult struct {
	Retained dbCounts `json:"retained"`
	Sessions dbCounts `json:"sessions"`
	Refusals []string `json:"refusals"` // a line for each reason
}

type dbCounts struct {
	Imported int `json:"imported"`
	Existing int `json:"existing"`
	Refused  int `json:"refused"`
}

func (r dbResult) String() string {
	return r.Retained.text("retained message") + ", " + r.Sessions.text("session")
}

func (n dbCounts) text(thing string) string {
	text := units.Count(n.Imported, thing) + " imported"
	switch {
	case n.Existing > 0 && n.Refused > 0:
		text += fmt.Sprintf(" (%d existed, %d refused)", n.Existing, n.Refused)
	case n.Existing > 0:
		text += fmt.Sprintf(" (%d existed)", n.Existing)
	case n.Refused > 0:
		text += fmt.Sprintf(" (%d refused)", n.Refused)
	}
	return text
}

// importDB sends the retained messages and sessions of a mosquitto.db to the cluster. The result is valid with an error too.
//
// verified reports whether mosquitto has checked a user name; nil means all. Any other name is dropped, because its client
// does not sign in here either, and could not resume a session of that user.
func importDB(c *cli.Context, cl client.Admin, path string, bridges map[string]string, verified func(string) bool) (dbResult, error) {
	im := &dbImport{c: c, admin: cl, verified: verified}
	err := withDB(path, func(db *mosquitto.DB) error {
		dropBridges(db, bridges)
		for _, s := range db.Sessions {
			if err := im.addSession(db, s); err != nil {
				return err
			}
		}
		if err := im.send(); err != nil {
			return err
		}
		for _, m := range db.Retained {
			if err := im.addRetained(db, m); err != nil {
				return err
			}
		}
		return im.send()
	})
	im.result.Refusals = []string{}
	for _, r := range im.refusals {
		if r.count > 1 {
			r.first += fmt.Sprintf(" and %d more", r.count-1)
		}
		im.result.Refusals = append(im.result.Refusals, r.first+": "+r.reason)
	}
	return im.result, err
}

// dbImport gathers entries into requests. A request has either sessions or retained messages.
type dbImport struct {
	c        *cli.Context
	admin    client.Admin
	verified func(user string) bool

	retained []wire.ImportedMessage
	sessions []wire.ImportedSession
	names    []string // of those, for people
	bytes    int

	result   dbResult
	refusals []dbRefusal
}

// dbRefusal is the entries that were refused for one reason.
type dbRefusal struct {
	first, reason string
	count         int
}

func (im *dbImport) user(name string) string {
	if len(name) > wire.MaxString || !wiremqtt.ValidText(name) || im.verified != nil && !im.verified(name) {
		return ""
	}
	return name
}

func (im *dbImport) addRetained(db *mosquitto.DB, m *mosquitto.DBMessage) error {
	now := time.Now()
	if m.Expired(now) {
		return nil
	}
	p, user, err := db.Load(m, now)
	if err != nil && !errors.Is(err, mosquitto.ErrDBMessage) {
		return err
	}
	name := fmt.Sprintf("retained message %.80q", p.Topic)
	if err != nil {
		im.count(&im.result.Retained, name, wire.ImportResult{Refusal: err.Error()})
		return nil
	}
	entry := wire.ImportedMessage{User: im.user(user), Publish: p.Append(nil, wiremqtt.V5)}
	err = im.makeRoom(name, len(entry.User)+len(entry.Publish))
	im.retained = append(im.retained, entry)
	return err
}

func (im *dbImport) addSession(db *mosquitto.DB, s *mosquitto.DBSession) error {
	now, name := time.Now(), fmt.Sprintf("session %.80q", s.Client)
	if s.Lifetime(now) == 0 {
		return nil
	} else if len(s.Client) > wire.MaxString {
		im.count(&im.result.Sessions, name, wire.ImportResult{Refusal: "the client id is too long"})
		return nil
	}
	queue, err := db.Queue(s, now, wire.MaxMQTTImportQueue)
	if err != nil {
		return err
	}
	entry := wire.ImportedSession{
		Client: s.Client, User: im.user(s.User), Expiry: int64(s.Lifetime(now)), Subscribe: s.SubscribePackets(), Queued: queue.Packets,
	}
	err = im.makeRoom(name, len(entry.Client)+len(entry.User)+len(entry.Subscribe)+len(entry.Queued))
	im.sessions = append(im.sessions, entry)
	return err
}

// makeRoom counts an entry that the caller adds next. It sends the request first if the entry does not fit.
func (im *dbImport) makeRoom(name string, size int) (err error) {
	if len(im.names) == wire.MaxMQTTImports || im.bytes+size > dbRequestBytes {
		err = im.send()
	}
	im.names, im.bytes = append(im.names, name), im.bytes+size
	return err
}

// send sends the gathered entries. A large request has --timeout for each MiB.
func (im *dbImport) send() error {
	retained, sessions, names, mib := im.retained, im.sessions, im.names, im.bytes>>20
	if im.retained, im.sessions, im.names, im.bytes = nil, nil, nil, 0; len(names) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(im.c.Context, im.c.Duration("timeout")*time.Duration(1+mib))
	defer cancel()
	if mib > 0 { // a node admits a large request only if the cluster has its state log, which any import creates
		_, _ = im.admin.ImportMQTT(ctx, nil, nil) // the next one has the same error
	}
	done, err := im.admin.ImportMQTT(ctx, retained, sessions)
	results := slices.Concat(done.Retained, done.Sessions)
	if errors.Is(err, record.ErrTooLarge) && len(names) == 1 {
		results = []wire.ImportResult{{Refusal: err.Error()}}
	} else if err != nil {
		return fmt.Errorf("the import stopped at the %s; run it again, and it adds the rest: %w", names[0], err)
	}
	counts := &im.result.Retained
	if len(sessions) > 0 {
		counts = &im.result.Sessions
	}
	for i, r := range results {
		im.count(counts, names[i], r)
	}
	return nil
}

func (im *dbImport) count(counts *dbCounts, name string, r wire.ImportResult) {
	switch {
	case r.Exists:
		counts.Existing++
	case r.Refusal == "":
		counts.Imported++
	default:
		counts.Refused++
		im.refuse(name, r.Refusal)
	}
}

func (im *dbImport) refuse(name, reason string) {
	if len(im.refusals) >= maxDBLines && !slices.ContainsFunc(im.refusals, func(r dbRefusal) bool { return r.reason == reason }) {
		reason = "refused for other reasons"
	}
	if i := slices.IndexFunc(im.refusals, func(r dbRefusal) bool { return r.reason == reason }); i >= 0 {
		im.refusals[i].count++
	} else {
		im.refusals = append(im.refusals, dbRefusal{name, reason, 1})
	}
}
