package kafka

import (
	"cmp"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/internal/refusals"
	"edged/record"
	"edged/transport/kafka/kafkaclients"
)

// A connection tells its row in Config.Clients what its client does. Only the first request of a client allocates for
// that. A relayed connection has no row, because the node that relays lists the client.

// place is the topic or partition that an error is about.
type place struct {
	topic     string
	partition int32
}

// nowhere is the place of an error that is about no topic.
var nowhere = place{partition: kafkaclients.NoPartition}

// list gives a request its client's row. The reader calls list once the request may start, so no sign-in is running.
func (q *call) list() {
	c := q.conn
	if c.s.cfg.Clients == nil || c.relayed || q.precedesSignIn() {
		return
	}
	if c.row == nil || !c.row.Is(q.clientID, c.Who.Name) {
		c.unlist()
		key := kafkaclients.Key{ID: q.clientID, User: c.Who.Name, Host: q.host()}
		c.row = c.s.cfg.Clients.Connect(key, time.Now())
		c.s.cfg.Desk.SignedIn(refusals.Kafka, key.Host, key.User, key.ID)
		if software := c.client.Load(); software != nil {
			c.row.Runs(*software)
		}
	}
	q.row = c.row
	if q.api.isOfMember {
		q.row.Joined(q.api.route.groups(q.req)[0])
	}
}

// precedesSignIn reports whether the client's user may still change. A row for such a request would list each client
// a second time without its user, and would let strangers fill the table.
func (q *call) precedesSignIn() bool {
	if q.key == keyApiVersions {
		who := q.conn.Who
		needsNoUser := who.Name == "" && q.conn.s.cfg.Desk.Policy().Knows(who)
		isDecoded := q.req != nil
		return !needsNoUser || !isDecoded
	}
	return q.key == keySASLHandshake || q.key == keySASLAuthenticate
}

// unlist takes the connection out of its row.
func (c *conn) unlist() {
	if c.row != nil {
		c.s.cfg.Clients.Disconnect(c.row, time.Now())
	}
}

// listTopic notes the topic of a produce or a fetch, with the result for a partition. A redirect shows too that the
// topic exists and that the client may use it.
func (q *call) listTopic(topic string, err error) {
	_, isRedirect := errors.AsType[*record.NotLeaderError](err)
	isUsable := err == nil || isRedirect
	switch {
	case q.row == nil || !isUsable:
	case q.isProduce():
		q.row.Wrote(topic)
	default:
		q.row.Read(topic)
	}
}

// listError notes the code that the client is sent for an error.
func (q *call) listError(sent *kerr.Error, at place, cause error) {
	isStepOfJoin := sent == kerr.MemberIDRequired || sent == kerr.RebalanceInProgress
	// Java's tools describe a group by the new protocol first, and by the classic protocol after this code.
	isStepOfDescribe := sent == kerr.GroupIDNotFound && q.key == int16(kmsg.ConsumerGroupDescribe)
	q.hasFailed.Store(true)
	if q.row == nil || isStepOfJoin || isStepOfDescribe {
		return
	}
	f := kafkaclients.Failure{Code: sent.Message, Request: q.api.name, Topic: at.topic, Partition: at.partition}
	f.IsRetried = sent.Retriable
	if sent == kerr.NotLeaderForPartition {
		f.Code = "NOT_LEADER_OR_FOLLOWER" // Kafka has renamed the code, and today's clients print this name.
	}
	other, isRedirect := errors.AsType[*record.NotLeaderError](cause)
	if isRedirect && at.partition != kafkaclients.NoPartition && other.Leader != record.NoNode {
		f.Leader = other.Leader
		f.Epoch = other.Epoch
	}
	q.row.Failed(f, time.Now())
}

// listSuccess ends the client's last error if that was about the same request and place.
func (q *call) listSuccess(at place) {
	if q.row != nil {
		q.row.Succeeded(q.api.name, at.topic, at.partition)
	}
}

// listAnswer is listSuccess for a whole request whose answer is about to be sent.
func (q *call) listAnswer() {
	if q.row == nil || q.hasFailed.Load() {
		return
	}
	q.listSuccess(nowhere)
	if q.api.groups {
		q.row.Coordinated(q.api.name, time.Now())
	}
}

// listingLastAnswer returns the answer of a coordinator to a proxied client, and notes the error of only that
// answer. The client never sees the errors of earlier attempts, and another node may have made the last.
func (q *call) listingLastAnswer(attempts func() kmsg.Response) kmsg.Response {
	row := q.row
	q.row = nil
	resp := attempts()
	q.row = row
	q.hasFailed.Store(false)
	if sent := kerr.TypedErrorForCode(cmp.Or(q.api.groupCode(resp), firstCode(resp))); sent != nil {
		q.listError(sent, nowhere, nil)
	}
	return resp
}
