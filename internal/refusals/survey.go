package refusals

import (
	"slices"
	"strings"
	"time"

	"edged/internal/text/gowords"
)

// maxQuestions bounds the questions of a survey, so that they fit into a call between nodes.
const maxQuestions = 512

// Survey joins the lines of several nodes, and ends the refusals of the clients that have signed in at any node.
//
// pi2 reports that it has refused hall 9 s ago. Each node is asked whether hall has signed in within the last 9 s, and
// pi3 says yes. The line of hall then has SignedInSince.
//
// Call Add for each node, then Questions, then Note for the replies of each node, and then Lines. The zero value is
// ready. A Survey has no clock and no lock.
type Survey struct {
	lines []surveyed
	// asked has the attempts in the order of the questions.
	asked []*attempt
}

// surveyed is a line with the refusals of its ids, the newest first.
type surveyed struct {
	Line
	attempts []*attempt
}

// attempt is the last refusal of one id, at a time of the survey's clock, and the best reply about that id.
type attempt struct {
	client Client
	at     time.Time
	reply  Reply
}

// Add takes the lines that a node has reported at the time heard.
func (s *Survey) Add(node string, lines []Line, heard time.Time) {
	for _, line := range lines {
		line.Node = node
		line.Last = line.Last.UTC() // Another node's time is decoded as a local time.
		line.Reason = gowords.Replace(line.Reason)
		next := surveyed{Line: line}
		for i, id := range append([]string{line.Client}, line.OtherClients...) {
			at := line.Last
			if i < len(line.Ages) {
				at = heard.Add(-line.Ages[i])
			}
			next.attempts = append(next.attempts, &attempt{client: line.client(id), at: at})
		}
		s.lines = append(s.lines, next)
	}
	slices.SortStableFunc(s.lines, func(a, b surveyed) int { return b.Last.Compare(a.Last) })
}

// Questions returns what to ask each node at now, for the newest lines that a sign-in may end.
func (s *Survey) Questions(now time.Time) (questions []Question) {
	s.asked = nil
	for _, line := range s.lines {
		if !line.mayEndBySignIn() || line.SignedInSince {
			continue
		}
		room := maxQuestions - len(questions)
		for _, a := range line.attempts[:min(len(line.attempts), room)] {
			s.asked = append(s.asked, a)
			questions = append(questions, Question{a.client, now.Sub(a.at), now.Sub(line.attempts[0].at)})
		}
	}
	return questions
}

// Note takes the replies of a node.
func (s *Survey) Note(replies []Reply) {
	for i, a := range s.asked[:min(len(s.asked), len(replies))] {
		a.reply = max(a.reply, replies[i])
	}
}

// Lines returns the lines, the newest first. The result is never nil.
func (s *Survey) Lines() []Line {
	lines := []Line{}
	for _, line := range s.lines {
		lines = append(lines, line.settled()...)
	}
	return lines
}

// settled returns the line after the replies. If only some of its ids have signed in, those get a second line.
func (l surveyed) settled() []Line {
	var refused, seen []string
	best := NotSeen
	for _, a := range l.attempts {
		if a.reply >= Seen {
			seen = append(seen, a.client.ID)
		} else {
			refused = append(refused, a.client.ID)
		}
		if a.reply != Seen { // An earlier sign-in says nothing about the last refusal.
			best = max(best, a.reply)
		}
	}
	// A client that makes up an id for each attempt signs in under yet another id, and under none of the line's ids.
	makesUpIDs := best == NewID && seemMadeUp(refused)
	switch {
	case len(refused) == 0, makesUpIDs:
		l.SignedInSince = true
	case len(seen) > 0:
		ended := l.withIDs(seen, int64(len(seen)))
		ended.SignedInSince = true
		return []Line{l.withIDs(refused, l.Count-ended.Count), ended}
	}
	return []Line{l.Line}
}

// seemMadeUp reports whether several ids may come from one program: they are equally long, or begin alike.
func seemMadeUp(ids []string) bool {
	const prefixBytes = 4
	if len(ids) < 2 {
		return false
	}
	prefix := ids[0][:min(len(ids[0]), prefixBytes)]
	hasOtherLength := func(id string) bool { return len(id) != len(ids[0]) }
	hasOtherStart := func(id string) bool { return !strings.HasPrefix(id, prefix) }
	return !slices.ContainsFunc(ids, hasOtherLength) || !slices.ContainsFunc(ids, hasOtherStart)
}

// withIDs returns the line for some of its ids, which have count refusals together.
func (l Line) withIDs(ids []string, count int64) Line {
	l.Client = ids[0]
	l.OtherClients = ids[1:]
	l.Count = count
	l.SeveralClients = count > 1
	return l
}
