package kafka

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/record"
)

// askedAgain lists the error codes that the clients for Java, C, Go, JavaScript and Python all retry by themselves, according
// to their source code.
var askedAgain = map[string][]*kerr.Error{
	"Produce":                {kerr.UnknownTopicOrPartition, kerr.NotLeaderForPartition, kerr.RequestTimedOut, kerr.NotEnoughReplicas, kerr.KafkaStorageError},
	"Fetch":                  {kerr.UnknownTopicOrPartition, kerr.NotLeaderForPartition, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch},
	"Fetch session":          {kerr.FetchSessionIDNotFound, kerr.InvalidFetchSessionEpoch},
	"ListOffsets":            {kerr.NotLeaderForPartition, kerr.OffsetNotAvailable, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch},
	"Metadata":               {kerr.LeaderNotAvailable},
	"OffsetForLeaderEpoch":   {kerr.NotLeaderForPartition, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch},
	"DeleteRecords":          {kerr.NotLeaderForPartition, kerr.RequestTimedOut},
	"InitProducerID":         {kerr.CoordinatorLoadInProgress},
	"FindCoordinator":        {kerr.CoordinatorNotAvailable},
	"JoinGroup":              {kerr.NotCoordinator},
	"SyncGroup":              {kerr.NotCoordinator, kerr.RebalanceInProgress},
	"Heartbeat":              {kerr.NotCoordinator, kerr.RebalanceInProgress},
	"LeaveGroup":             {kerr.NotCoordinator},
	"OffsetCommit":           {kerr.NotCoordinator, kerr.CoordinatorLoadInProgress},
	"OffsetFetch":            {kerr.NotCoordinator, kerr.CoordinatorLoadInProgress},
	"ConsumerGroupHeartbeat": {kerr.NotCoordinator, kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable},
	"ConsumerGroupDescribe":  {kerr.NotCoordinator},
	"OffsetDelete":           {kerr.NotCoordinator},
	"DescribeGroups":         {kerr.NotCoordinator},
	"DeleteGroups":           {kerr.NotCoordinator},
	"ListGroups":             {kerr.CoordinatorNotAvailable},
	"CreateTopics":           {kerr.NotController},
	"DeleteTopics":           {kerr.NotController},
	"CreatePartitions":       {kerr.NotController},
	"ElectLeaders":           {kerr.NotController},
}

// Clients retry while a node starts, elects a leader, is full or busy, or hands over a group.
func TestAnswers_clientsRetryTemporaryErrors(t *testing.T) {
	passing := []error{
		record.ErrNotReady, record.ErrShuttingDown, record.ErrNoLeader, &record.NotLeaderError{Leader: 8}, record.ErrBusy, record.ErrDiskFull,
		&record.Error{Code: "not_connected", Retriable: true}, record.ErrStorage, record.ErrDamaged, record.ErrNoCoordinator, record.ErrNotCoordinator, record.ErrCoordinatorLoading, record.ErrOffsetUnavailable,
	}
	// The user gets these where a retry could fail because the first attempt succeeded.
	doubt := []error{record.ErrTimeout, record.ErrInterrupted}
	for row, again := range askedAgain {
		x := responseCodes[row]
		if !slices.Contains(again, x.retriable) {
			t.Errorf("%s: some client does not retry after %s", row, x.retriable.Message)
		}
		all := passing
		if !slices.Contains(x.allowed, kerr.RequestTimedOut) {
			all = slices.Concat(passing, doubt)
		}
		for _, err := range all {
			if e, ok := x.pick(fmt.Errorf("about it: %w", err)); !ok || !slices.Contains(again, e) {
				t.Errorf("%s: %v is answered with %s, foreseen: %v", row, err, e.Message, ok)
			}
		}
	}
}

// Java clients failed here: a consumer that fetches by topic id, a producer that asks for its id, and a member that waits for
// its assignment.
func TestAnswers_ofANodeThatStarts(t *testing.T) {
	b := start(t)
	b.broker.notYet, b.groups.err = record.ErrNotReady, record.ErrCoordinatorLoading
	c := b.dial()
	fetch := fetchOf("", 0, 0)
	fetch.Topics[0].TopicID = record.NewTopicID()
	for version := int16(13); version <= 16; version++ {
		if got := parts(ask[*kmsg.FetchResponse](c, fetch, version))[0]; got.ErrorCode != kerr.NotLeaderForPartition.Code {
			t.Errorf("Fetch version %d: %v", version, kerr.ErrorForCode(got.ErrorCode))
		}
	}
	if got := ask[*kmsg.InitProducerIDResponse](c, kmsg.NewPtrInitProducerIDRequest(), 4); got.ErrorCode != kerr.CoordinatorLoadInProgress.Code {
		t.Errorf("InitProducerId: %v", kerr.ErrorForCode(got.ErrorCode))
	}
	if got := ask[*kmsg.SyncGroupResponse](c, syncOf("g"), 5); got.ErrorCode != kerr.NotCoordinator.Code {
		t.Errorf("SyncGroup: %v", kerr.ErrorForCode(got.ErrorCode))
	}
}

func TestAnswers_everyRequestHasARow(t *testing.T) {
	known := map[string]bool{}
	for _, a := range apis {
		known[a.name] = true
		if a.serve != nil && responseCodes[a.name].retriable == nil {
			t.Errorf("%s has none", a.name)
		}
	}
	for row := range responseCodes {
		if name, _, _ := strings.Cut(row, " "); !known[name] {
			t.Errorf("%s is not served", row)
		}
	}
}

// The client retries after an unforeseen error, and the log has the error once.
func TestAnswers_unforeseenErrors(t *testing.T) {
	var log bytes.Buffer
	b := start(t, func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	b.unforeseen = true
	b.groups.err = errors.New("what now?")
	c := b.dial()
	for range 3 {
		if got := ask[*kmsg.HeartbeatResponse](c, heartbeatOf("g"), 4); got.ErrorCode != kerr.NotCoordinator.Code {
			t.Errorf("%v", kerr.ErrorForCode(got.ErrorCode))
		}
	}
	if n := strings.Count(log.String(), "what now?"); n != 1 {
		t.Errorf("the log has it %d times: %s", n, &log)
	}
	if got := b.server.Metrics().Unforeseen; !reflect.DeepEqual(got, map[string]int64{"Heartbeat internal": 3}) {
		t.Errorf("counted: %v", got)
	}
}

// checkErrors fails the test if a response has an error code that answers does not list, no matter who set it.
func checkErrors(t testing.TB, name string, v reflect.Value) {
	t.Helper()
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			checkErrors(t, name, v.Elem())
		}
	case reflect.Slice:
		if k := v.Type().Elem().Kind(); k == reflect.Struct {
			for i := range v.Len() {
				checkErrors(t, name, v.Index(i))
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).Name != "ErrorCode" {
				checkErrors(t, name, v.Field(i))
			} else if code := int16(v.Field(i).Int()); code != 0 && !mayAnswer(name, code) {
				t.Errorf("%s has the error %v, which clients do not expect there", name, kerr.ErrorForCode(code))
			}
		}
	}
}

func mayAnswer(name string, code int16) bool {
	for row, x := range responseCodes {
		if row != name && !strings.HasPrefix(row, name+" ") {
			continue
		}
		if x.retriable.Code == code || slices.ContainsFunc(x.allowed, func(e *kerr.Error) bool { return e.Code == code }) {
			return true
		}
	}
	return false
}
