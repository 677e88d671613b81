package metadata

import (
	"errors"
	"testing"

	"edged/record"
)

func TestEncode_partitioningWaitsForItsFeature(t *testing.T) {
	before := &Picture{features: []record.Feature{record.UpstreamTopics}}
	after := &Picture{features: []record.Feature{record.UpstreamTopics, record.SpreadKeys}}
	for _, value := range []string{"key", "same", ""} {
		cmd := &AlterTopic{Name: "t", Set: map[string]string{UpstreamPartitioning: value}}
		if _, err := before.Encode(cmd); !errors.Is(err, record.ErrUnsupported) {
			t.Errorf("%q without the feature: %v", value, err)
		}
		if _, err := after.Encode(cmd); err != nil {
			t.Errorf("%q with the feature: %v", value, err)
		}
	}
}
