package mqtt

import (
	"reflect"
	"testing"
	"time"

	"edged/client"
	"edged/record"
	"edged/transport/mqtt"
)

func TestRestoration_keepsSubscriptionsAndNothingToSend(t *testing.T) {
	at := func(number int32, offset record.Offset) position {
		return position{partition{record.TopicPartition{Topic: "mqtt", Partition: number}, "id"}, offset}
	}
	me, old := owner{process{1, 1}, 1}, record.NewBuilder(record.None, 1<<20)
	add := func(r stateRecord) { old.Append(1, []byte(r.key), r.value, r.headers) }
	add(stateRecord{key: keyClaim + "pump", value: encodeJSON(claim{Owner: me, Expiry: 60, Will: &will{Topic: "gone"}})})
	add(stateRecord{key: keyClaim + "clean", value: encodeJSON(claim{Owner: me, Will: &will{Topic: "gone"}})})
	add(stateRecord{key: keyUpdate + "pump", value: encodeJSON(update{
		Owner: me, Seq: 1, Subs: []*subscription{{Filter: mqtt.Filter{Filter: "cmd"}}}, Next: []checkpoint{{position: at(0, 3)}},
		Flight: []inflight{{position: at(0, 2), ID: 1, QoS: 2}}, Received: []received{{ID: 4}, {ID: 5, Identity: 9}}, Ticket: &ticket{},
	})})
	add(shareRecord("g/cmd", shareCommand{By: me.process, Join: true, Start: []position{at(0, 1)}, Take: &span{position: at(0, 1), Until: 3}}))
	for i, value := range []string{"replaced", "current"} {
		add(newRetained(&message{position: at(0, record.Offset(i)), topic: "level", payload: []byte(value), time: 1}).record(false))
	}

	got, next := newTable(func(_, _ string) {}), record.Offset(500)
	_, _, err := Restoration{
		Read: func(use func(record.Batch) error) error { return use(old.Build()) },
		Ends: func(string) (string, []record.Offset) { return "id", []record.Offset{100, 200} },
		Write: func(b record.Batch) error {
			b.SetBase(next, 1)
			next = b.NextOffset()
			for r, err := range b.Records() {
				if err != nil {
					return err
				}
				got.apply(&client.Message{Record: r}, time.Time{})
			}
			return nil
		},
		Begin: next, Enabled: func(record.Feature) bool { return true }, Now: time.UnixMilli(1),
	}.Run()
	if err != nil || got.loading >= 0 || got.session("clean") != nil {
		t.Fatalf("%v; loading: %d; the clean session: %v", err, got.loading, got.session("clean"))
	}
	s := got.session("pump")
	if !s.Ended || s.Will != nil || s.Ticket != nil || len(s.Flight)+len(s.Received)+len(s.Unreleased) > 0 || len(s.Subs) != 1 ||
		!reflect.DeepEqual(s.Next, []checkpoint{{position: at(0, 100)}, {position: at(1, 200)}}) {
		t.Errorf("the session is %s", encodeJSON(s.storedSession))
	}
	if g := got.shares["g/cmd"]; len(g.holders())+len(g.Left) > 0 || !reflect.DeepEqual(g.Next, []position{at(0, 100), at(1, 200)}) {
		t.Errorf("the shared subscription is %s", encodeJSON(g))
	}
	if v := got.retained.value("level"); v == nil || v.length != int64(len("current")) || v.at < 500 {
		t.Errorf("the retained message is %+v", v)
	}
}

func TestMessageOf_anOldRecordMatchesNoFilter(t *testing.T) {
	r := record.Record{Key: []byte("pump"), Headers: []record.Header{{Key: mqtt.OldHeader}}}
	m := messageOf(&r, partition{TopicPartition: record.TopicPartition{Topic: "mqtt"}}, true)
	if name := m.nameFor("#") + m.nameFor(kafkaPrefix+"mqtt/#"); name != "" {
		t.Errorf("it is delivered as %s", name)
	}
}
