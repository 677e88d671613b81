package refusals

import (
	"hash/maphash"
	"time"
)

// This file remembers who has signed in at a node, because a client that one node has refused may get in at another.

// maxMarks bounds each of the two generations of signIns. A client takes up to four marks.
const maxMarks = 8192

// Client names a client. User and ID may be empty.
type Client struct {
	Protocol          Protocol
	Address, User, ID string
}

// client returns the client that has given an id in the refusal's place.
func (r Refusal) client(id string) Client { return Client{r.Protocol, r.Address, r.User, id} }

// mayEndBySignIn reports whether a later sign-in shows that the cause of the refusal is gone.
func (r Refusal) mayEndBySignIn() bool { return r.Kind == Password || r.Kind == TLS }

// telling returns the client with only the name that tells it from others at its address. That is the id of an MQTT
// client, whose user may have been corrected, and the user of a Kafka client, whose id is often that of its library.
func (c Client) telling() Client {
	if c.ID == "" || (c.Protocol == Kafka && c.User != "") {
		c.ID = ""
	} else {
		c.User = ""
	}
	return c
}

// aliases returns the telling forms of all refused clients that this client may be.
func (c Client) aliases() [3]Client {
	return [...]Client{
		{c.Protocol, c.Address, "", c.ID}, {c.Protocol, c.Address, c.User, ""}, {c.Protocol, c.Address, "", ""},
	}
}

// mayBe reports whether a refused client may be a client that has signed in.
func (c Client) mayBe(signedIn Client) bool {
	for _, alias := range signedIn.aliases() {
		if alias == c.telling() {
			return true
		}
	}
	return false
}

// mark is what signIns keeps a time for.
type mark struct {
	Client
	// isOfNewID is true for the last sign-in of a user at an address under an id that was not known there.
	isOfNewID bool
}

func newIDOf(c Client) mark { return mark{Client{c.Protocol, c.Address, c.User, ""}, true} }

// markSeed keeps a client from choosing a name that has the hash of another name.
var markSeed = maphash.MakeSeed()

// signIns has the times of the latest sign-ins by the hashes of their marks. The zero value is empty.
type signIns struct {
	// began is the time that the durations count from.
	began         time.Time
	recent, older map[uint64]time.Duration
}

func (s *signIns) add(c Client, now time.Time) {
	if s.began.IsZero() {
		s.began = now
	}
	at := now.Sub(s.began)
	aliases := c.aliases()
	if _, isKnown := s.get(mark{Client: aliases[0]}); !isKnown {
		s.put(newIDOf(c), at)
	}
	for _, alias := range aliases {
		s.put(mark{Client: alias}, at)
	}
}

func (s *signIns) put(m mark, at time.Duration) {
	if s.recent == nil || len(s.recent) >= maxMarks {
		s.older = s.recent
		s.recent = map[uint64]time.Duration{}
	}
	s.recent[maphash.Comparable(markSeed, m)] = at
}

// get returns the time of a mark. A mark that is asked for stays.
func (s *signIns) get(m mark) (at time.Duration, isKnown bool) {
	hash := maphash.Comparable(markSeed, m)
	if at, isRecent := s.recent[hash]; isRecent {
		return at, true
	}
	at, isKnown = s.older[hash]
	if isKnown {
		s.put(m, at)
	}
	return at, isKnown
}

// hasSince reports whether a mark was set after a time.
func (s *signIns) hasSince(m mark, since time.Time) bool {
	at, isKnown := s.get(m)
	return isKnown && at > since.Sub(s.began)
}

// Question asks a node whether a client has signed in there. The client was refused Age ago, and the last refusal of
// its line was LineAge ago.
type Question struct {
	Client       Client
	Age, LineAge time.Duration
}

// Reply answers a Question. A greater reply says more.
type Reply int32

// The replies.
const (
	NotSeen       Reply = iota // The client has not signed in.
	NewID                      // Within LineAge, the user has signed in from that address under an unknown id.
	Seen                       // The client has signed in within Age.
	SeenAfterLine              // The client has signed in within LineAge.
)

// Replies answers the first maxQuestions questions.
func (t *Table) Replies(questions []Question, now time.Time) []Reply {
	replies := make([]Reply, min(len(questions), maxQuestions))
	for i := range replies {
		q := questions[i]
		own := mark{Client: q.Client.telling()}
		switch {
		case t.signIns.hasSince(own, now.Add(-q.LineAge)):
			replies[i] = SeenAfterLine
		case t.signIns.hasSince(own, now.Add(-q.Age)):
			replies[i] = Seen
		case t.signIns.hasSince(newIDOf(q.Client), now.Add(-q.LineAge)):
			replies[i] = NewID
		}
	}
	return replies
}
