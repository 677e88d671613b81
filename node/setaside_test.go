package node

import (
	"strings"
	"testing"
	"time"

	"edged/metadata"
	"edged/record"
	"edged/rights"
	"edged/transport/wire"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestSetAside_needsARuleWithItsName(t *testing.T) {
	if !rights.IsOwnTopic(setAsideTopic) {
		t.Error("* allows reading the records of all topics")
	}
}

func TestSetAside_namesTheOriginOfEachRecord(t *testing.T) {
	records := []record.Record{{Offset: 7, Key: []byte("k"), Value: make([]byte, 600)}, {Offset: 8, Value: make([]byte, 2000)}}
	var got []string
	for _, b := range setAsideBatches("a/0", "why", records, 1024) {
		for r, err := range b.Records() {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, string(r.Key))
			for _, h := range r.Headers {
				got = append(got, h.Key+"="+string(h.Value))
			}
		}
	}
	const want = "k edged-source=a/0 edged-offset=7 edged-cause=why  edged-source=a/0 edged-offset=8 edged-cause=why edged-omitted=too large"
	if strings.Join(got, " ") != want {
		t.Errorf("%q", got)
	}
}

func TestSetAside_doesNotFloodTheEvents(t *testing.T) {
	var s setAsideState
	now, events := time.Now(), 0
	for range 1000 {
		if s.event(now, "a/0", "why", []record.Record{{Offset: 7}}) != "" {
			events++
		}
	}
	later := s.event(now.Add(setAsidePeriod), "a/0", "why", []record.Record{{Offset: 7}})
	if events != setAsideEvents || later != "the record at offset 7 of a/0 is set aside in topic __set_aside: why" {
		t.Errorf("%d events, then %q", events, later)
	}
}

func TestSetAside_aRecordWithoutAKeyDoesNotBlockACompactedTopic(t *testing.T) {
	t.Parallel()
	far := startCluster(t, 1)
	near := startClusterWith(t, 1, func(c *Config, _ *Options) { c.Upstream = far[0].Addrs().Kafka })
	for n, req := range map[*testNode]wire.CreateTopicRequest{
		far[0]:  {Name: "far", Configs: map[string]string{"cleanup.policy": "compact"}},
		near[0]: {Name: "near", Configs: map[string]string{"upstream": "far"}},
	} {
		if _, err := n.Broker().CreateTopic(t.Context(), req); err != nil {
			t.Fatal(err)
		}
	}
	client := kafkaClient(t, near, kgo.DefaultProduceTopic("near"))
	if err := client.ProduceSync(within(t), kgo.StringRecord("no key"), kgo.KeyStringRecord("k", "good")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if got := consume(t, far, "far", 1)[0]; string(got.Value) != "good" {
		t.Errorf("upstream has %q", got.Value)
	}
	if err := near[0].view.Await(within(t), func(p *metadata.Picture) bool { return p.Topic(setAsideTopic) != nil }); err != nil {
		t.Fatal(err)
	}
	got := consume(t, near, setAsideTopic, 1)[0]
	if string(got.Value) != "no key" || len(got.Headers) != 3 || string(got.Headers[0].Value) != "near/0" {
		t.Errorf("set aside: %q with %q", got.Value, got.Headers)
	}
}

func TestSetAside_namesNoOffsetOfAMessageThatHasNone(t *testing.T) {
	got := new(setAsideState).event(time.Now(), "bridge cloud", "why", []record.Record{{Offset: -1}})
	if got != "a message of bridge cloud is set aside in topic __set_aside: why" {
		t.Error(got)
	}
}
