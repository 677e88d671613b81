package putback

import (
	"context"
	"errors"
	"fmt"
	"time"

	"edged/client"
	"edged/internal/cluster/split"
	"edged/internal/history/truetime"
	"edged/record"
)

// Cluster is the running cluster with which sources are compared.
type Cluster struct {
	client  *client.Client
	timeout time.Duration // timeout bounds each request.
	now     time.Time
	// Past is zero if the cluster is older, or if the user may not describe the cluster.
	Past split.Past
	// id is the cluster's id in hex.
	id string
	// clock has the cluster's corrections. A node may have published them after its records were set aside.
	clock truetime.Table
}

// Ask asks a cluster what all comparisons with it need.
func Ask(ctx context.Context, cl *client.Client, timeout time.Duration, now time.Time) (*Cluster, error) {
	c := &Cluster{client: cl, timeout: timeout, now: now}
	ctx, cancel := cl.WithTimeout(ctx, timeout)
	defer cancel()
	var err error
	c.Past, err = split.AskPast.Call(ctx, cl.Admin(), struct{}{})
	if err != nil && !errors.Is(err, record.ErrUnsupported) && !errors.Is(err, record.ErrForbidden) {
		return nil, err
	}
	c.id = c.Past.Cluster.String()
	if !c.Past.IsKnown() {
		md, err := cl.Admin().Metadata(ctx, []string{})
		if err != nil {
			return nil, err
		}
		c.id = md.ClusterID
	}
	err = c.readClock(ctx)
	if err != nil && !errors.Is(err, record.ErrUnknownTopic) && !errors.Is(err, record.ErrForbidden) {
		return nil, fmt.Errorf("the corrections of timestamps cannot be read: %w", err)
	}
	return c, nil
}

// IsClusterOf reports whether a source comes from this cluster, or from the cluster from which this one was restored.
func (c *Cluster) IsClusterOf(s Source) bool {
	id := s.standpoint.Cluster.String()
	return id == c.id || c.Past.RestoredFrom(id)
}

func (c *Cluster) readClock(ctx context.Context) error {
	topic, err := c.client.Admin().Topic(ctx, truetime.Topic)
	if err != nil {
		return err
	}
	for next := record.Offset(0); ; {
		resp, err := c.client.FetchByID(ctx, record.TopicPartition{Topic: topic.Name}, topic.ID, next, fetchBytes, 0)
		if errors.Is(err, record.ErrOffsetOutOfRange) && resp.LogStart > next {
			next = resp.LogStart
			continue
		}
		if err != nil || len(resp.Batches) == 0 {
			return err
		}
		for b, err := range record.SplitBatches(resp.Batches) {
			if err != nil {
				return err
			}
			_ = c.clock.AddBatch(b) // It returns nil.
			next = b.NextOffset()
		}
	}
}
