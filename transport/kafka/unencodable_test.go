package kafka

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"net"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/record"
)

const (
	// placeholder stands in a request for the string that stretched makes long.
	placeholder = "<long>"
	// tooLong is a length in bytes that a flexible request can carry, and that kmsg does not encode.
	tooLong = 40_000
)

// stretched encodes a request with a string of size bytes for the placeholder. It returns nil if the request's version
// lacks that field.
func stretched(req kmsg.Request, size int) []byte {
	encoded := func(s string) []byte {
		if req.IsFlexible() {
			return append(binary.AppendUvarint(nil, uint64(len(s)+1)), s...)
		}
		return append(binary.BigEndian.AppendUint16(nil, uint16(len(s))), s...)
	}
	frame := kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)
	if !bytes.Contains(frame, encoded(placeholder)) {
		return nil
	}
	frame = bytes.Replace(frame, encoded(placeholder), encoded(strings.Repeat("x", size)), 1)
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-lengthSize))
	return frame
}

// stringFields returns the strings of a filled request. Of each list it takes the first element.
func stringFields(v reflect.Value) (found []reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		return []reflect.Value{v}
	case reflect.Pointer:
		return stringFields(v.Elem())
	case reflect.Slice:
		return stringFields(v.Index(0))
	case reflect.Struct:
		for i := range v.NumField() {
			found = append(found, stringFields(v.Field(i))...)
		}
	}
	return found
}

// answersWhole sends a frame on a new connection. It reports whether a whole response came, or else the server closed
// the connection. Any other outcome fails the test.
func (b *bench) answersWhole(req kmsg.Request, frame []byte) bool {
	b.t.Helper()
	c := b.dial()
	defer func() { _ = c.nc.Close() }()
	c.write(frame)
	answer, err := c.tryFrame()
	if answer == nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	if err == nil && req.Key() == keyApiVersions {
		err = req.ResponseKind().ReadFrom(answer[relayHeaderSize:])
	} else if err == nil {
		_, err = readAnswer(req, answer)
	}
	if err != nil {
		b.t.Fatalf("%s version %d: %v", kmsg.NameForKey(req.Key()), req.GetVersion(), err)
	}
	return true
}

func TestLongString_closesAtMostItsConnection(t *testing.T) {
	for key, a := range apis {
		if a.serve == nil {
			continue
		}
		t.Run(a.name, func(t *testing.T) {
			for version := a.min; version <= a.max; version++ {
				req := kmsg.RequestForKey(int16(key))
				req.SetVersion(version)
				fill(reflect.ValueOf(req), 0)
				tryLongStrings(t, req)
			}
		})
	}
}

// tryLongStrings makes each string of a request long in turn.
func tryLongStrings(t *testing.T, req kmsg.Request) {
	b := start(t, func(c *Config) { *c = withTransactions(*c) })
	b.unforeseen = true // The fakes return the same error for every request.
	b.broker.topic("t", 2)
	bystander := b.dial()
	if fetch, ok := req.(*kmsg.FetchRequest); ok {
		fetch.SessionID = 0
		fetch.SessionEpoch = sessionless
	}
	for i, field := range stringFields(reflect.ValueOf(req)) {
		field.SetString(placeholder)
		if short := stretched(req, len(placeholder)); short != nil {
			served := b.answersWhole(req, short)
			if !b.answersWhole(req, stretched(req, math.MaxInt16)) && served && !isTagged(req, field) {
				t.Errorf("version %d, string %d: the longest valid string gets no response", req.GetVersion(), i)
			}
			b.answersWhole(req, stretched(req, tooLong))
		}
		field.SetString("t")
	}
	ask[*kmsg.ApiVersionsResponse](bystander, kmsg.NewPtrApiVersionsRequest(), 0)
}

// isTagged reports whether a string lies in a tagged field, whose size stretched leaves wrong.
func isTagged(req kmsg.Request, field reflect.Value) bool {
	fetch, ok := req.(*kmsg.FetchRequest)
	return ok && field.Addr().Interface() == fetch.ClusterID
}

func TestLongString_earlierResponsesAreSentAndLaterOnesAreNot(t *testing.T) {
	b := start(t)
	b.broker.topic("t", 1)
	good := produceOf("t", 0, 1, batch(record.None, "v"))
	good.Version = 9
	bad := produceOf(placeholder, 0, 1, batch(record.None, "v"))
	bad.Version = 9
	frame := kmsg.NewRequestFormatter().AppendRequest(nil, good, 7)
	c := b.dial()
	c.write(bytes.Join([][]byte{frame, stretched(bad, tooLong), frame}, nil))
	c.receive(good, 7)
	c.gone()
}

func TestProxy_doesNotRetryARequestWithAnOverlongString(t *testing.T) {
	b := start(t, func(c *Config) { c.Elsewhere = relayTo{} })
	b.groups.err = record.ErrNotCoordinator
	here, there := net.Pipe()
	go b.server.ProxyHandler("")(there)
	c := &client{t: t, nc: here}
	c.write(stretched(&kmsg.HeartbeatRequest{Version: 4, Group: "g", MemberID: placeholder}, tooLong))
	c.gone()
}

func TestAsk_closesTheConnectionOfAnUnencodableRequest(t *testing.T) {
	ours, theirs := net.Pipe()
	defer func() { _ = theirs.Close() }()
	c := newConn(start(t).server, ours, "")
	req := &kmsg.DescribeGroupsRequest{Groups: []string{strings.Repeat("x", tooLong)}}
	if _, err := c.ask(t.Context(), 2, req); err == nil || c.ctx.Err() == nil {
		t.Errorf("the request ends with %v, and the connection with %v", err, c.ctx.Err())
	}
}

func TestAssignHidden_refusesAnUnencodableAssignment(t *testing.T) {
	topic := strings.Repeat("x", tooLong)
	_, err := assignHidden(nil, map[string][]string{"a": {topic}}, map[string]int{topic: 1})
	if !errors.Is(err, errUnencodable) {
		t.Errorf("the error is %v", err)
	}
}
