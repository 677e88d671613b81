package refusals

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// surveyOf plays a story at one address, and returns the surveyed lines. A node refuses each "-USER/ID". Each
// "+USER/ID" signs in at a second node, whose clock is a day ahead.
func surveyOf(protocol Protocol, kind Kind, story string) string {
	const address, skew = "10.0.0.7", 24 * time.Hour
	var refusing, other Table
	now := start
	for step := range strings.FieldsSeq(story) {
		user, id, _ := strings.Cut(step[1:], "/")
		if step[0] == '-' {
			refusing.Add(Refusal{Protocol: protocol, Kind: kind, Address: address, User: user, Client: id}, now)
		} else {
			other.SignedIn(Client{protocol, address, user, id}, now.Add(skew))
		}
		now = now.Add(time.Second)
	}
	var survey Survey
	survey.Add("pi1", refusing.Lines(now), now)
	questions := survey.Questions(now)
	survey.Note(other.Replies(questions, now.Add(skew)))
	survey.Note(refusing.Replies(questions, now))
	var got []string
	for _, l := range survey.Lines() {
		state := map[bool]string{false: "refused", true: "ended"}[l.SignedInSince]
		got = append(got, fmt.Sprint(state, " ", append([]string{l.Client}, l.OtherClients...), l.Count))
	}
	return strings.Join(got, ", ")
}

func TestSurvey_endsARefusalWhenItsClientSignsInAtAnyNode(t *testing.T) {
	for _, c := range []struct {
		protocol    Protocol
		kind        Kind
		story, want string
	}{
		{MQTT, Password, "-ann/hall +ann/hall", "ended [hall] 1"},
		{MQTT, Password, "-anm/hall +ann/hall", "ended [hall] 1"},
		{MQTT, Password, "+ann/hall -ann/hall", "refused [hall] 1"},
		{MQTT, Password, "-ann/hall -ann/hall +ann/door", "refused [hall] 2"},
		{MQTT, Password, "-ann/a -ann/b -ann/c +ann/d", "ended [c b a] 3"},
		{MQTT, Password, "-ann/fridge -ann/door +ann/oven", "refused [door fridge] 2"},
		{MQTT, Password, "-ann/a -ann/b +bob/d", "refused [b a] 2"},
		{MQTT, Password, "+ann/door -ann/a -ann/b +ann/door", "refused [b a] 2"},
		{MQTT, Password, "-ann/hall +ann/hall -ann/door", "refused [door] 1, ended [hall] 1"},
		{MQTT, Password, "-ann/hall -ann/door +ann/door", "refused [hall] 1, ended [door] 1"},
		{MQTT, Password, "-ann/hall +ann/hall -ann/a -ann/b +ann/c", "ended [b a hall] 3"},
		{MQTT, Password, "-ann/hall -ann/door -ann/attic +ann/hall", "refused [attic door] 2, ended [hall] 1"},
		{MQTT, TLS, "-/ +ann/hall", "ended [] 1"},
		{MQTT, Right, "-ann/hall +ann/hall", "refused [hall] 1"},
		{Kafka, Password, "-ann/rdkafka +bob/rdkafka", "refused [rdkafka] 1"},
		{Kafka, Password, "-ann/job-1 -ann/job-1 +ann/job-2", "ended [job-1] 2"},
	} {
		if got := surveyOf(c.protocol, c.kind, c.story); got != c.want {
			t.Errorf("%s %s %s: got %s, want %s", c.protocol, c.kind, c.story, got, c.want)
		}
	}
}

func TestTable_boundsItsSignInsAndKeepsThoseThatAreAskedFor(t *testing.T) {
	var table Table
	hall := Client{MQTT, "10.0.0.7", "ann", "hall"}
	table.SignedIn(hall, start)
	for i := range 3 * maxMarks {
		table.SignedIn(Client{MQTT, "10.0.0.66", "eve", fmt.Sprint(i)}, start)
		if table.Replies([]Question{{hall, time.Second, time.Second}}, start)[0] != SeenAfterLine {
			t.Fatalf("hall is forgotten after %d other sign-ins", i)
		}
	}
	if marks := len(table.signIns.recent) + len(table.signIns.older); marks > 2*maxMarks {
		t.Errorf("the table has %d marks", marks)
	}
}
