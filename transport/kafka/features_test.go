package kafka

import (
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/record"
)

var later = record.Feature{Bit: 9, Name: "envelopes", Since: "0.9"}

// No client sends this request to a broker; here it stands for one of a later release.
func init() {
	register(0, 0, func(_ *call, req *kmsg.EnvelopeRequest) kmsg.Response { return req.ResponseKind() }, requiresFeature(later))
	responseCodes["Envelope"] = expected{retriable: kerr.RequestTimedOut}
}

// What belongs to a feature is advertised and served from when the cluster has enabled it, also to connected clients.
func TestApiVersions_waitsForTheFeature(t *testing.T) {
	var enabled atomic.Bool
	c := start(t, func(c *Config) { c.Enabled = func(f record.Feature) bool { return f == later && enabled.Load() } }).dial()
	for _, want := range []bool{false, true} {
		enabled.Store(want)
		resp := ask[*kmsg.ApiVersionsResponse](c, kmsg.NewPtrApiVersionsRequest(), 0)
		if got := slices.ContainsFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == 58 }); got != want {
			t.Errorf("advertised: %v, want %v", got, want)
		}
	}
	ask[*kmsg.EnvelopeResponse](c, kmsg.NewPtrEnvelopeRequest(), 0)
}

// outdatedBroker is a node that cannot read what newer ones have written.
type outdatedBroker struct{ Broker }

func (b outdatedBroker) Cluster(at Listener) Cluster {
	c := b.Broker.Cluster(at)
	c.Outdated = true
	return c
}

// Clients believe what metadata says of topics, also that there are none: an outdated node tells them nothing.
func TestMetadata_outdatedNodeEndsTheConnection(t *testing.T) {
	b := start(t, func(c *Config) { c.Broker = outdatedBroker{c.Broker} })
	for _, req := range []kmsg.Request{metadataOf(), metadataOf("t"), kmsg.NewPtrDescribeClusterRequest()} {
		c := b.dial()
		c.send(req, 1)
		c.gone()
	}
}

// joiningBroker is a node that has started, and has not loaded the cluster's metadata yet.
type joiningBroker struct{ Broker }

func (b joiningBroker) Cluster(at Listener) Cluster {
	c := b.Broker.Cluster(at)
	c.Joining = true
	return c
}

func TestAllTopics_joiningNodeEndsTheConnection(t *testing.T) {
	b := start(t, func(c *Config) { c.Broker = joiningBroker{c.Broker} })
	for _, req := range []kmsg.Request{
		kmsg.NewPtrMetadataRequest(), kmsg.NewPtrElectLeadersRequest(), kmsg.NewPtrListPartitionReassignmentsRequest(),
		kmsg.NewPtrListConfigResourcesRequest(), kmsg.NewPtrDescribeTopicPartitionsRequest(),
	} {
		version := map[kmsg.Key]int16{kmsg.Metadata: 1, kmsg.ListConfigResources: 1}[kmsg.Key(req.Key())]
		c := b.dial()
		c.send(req, version)
		c.gone()
	}
}
