package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// requestTimeout bounds every request but a produce.
	requestTimeout = 20 * time.Second
	// redialPause is the time between two attempts while the cluster is unreachable.
	redialPause = time.Second
	// metadataMaxAge is how long the leaders of a topic are cached, unless a request fails.
	metadataMaxAge = 5 * time.Minute
)

// errDropped is in the error of a request that was written, in part or whole, before the broker closed the connection.
// Kafka does that to a request above its size limit. A link that breaks can look the same.
var errDropped = errors.New("the broker closed the connection without a response")

// unreachableError is returned while the upstream cluster cannot be reached.
type unreachableError struct {
	cause     error
	retryAt   time.Time // the earliest time for the next attempt
	confirmed bool      // a new connection failed too, so more than one connection is broken
}

func (e *unreachableError) Error() string {
	return "the upstream cluster cannot be reached, and records wait here: " + e.cause.Error()
}

func (e *unreachableError) Unwrap() error { return e.cause }

// refusal is an error that lasts until an operator acts. Its text says what to do.
type refusal struct{ text string }

func (r *refusal) Error() string { return r.text }

// link makes the requests to the upstream cluster and caches its metadata. It connects on first use.
type link struct {
	client
	mu          sync.Mutex
	brokers     []string // that the cluster has named last
	topics      map[string]remoteTopic
	unreachable *unreachableError // of the last try
}

// remoteTopic is the cached metadata of an upstream topic.
type remoteTopic struct {
	cluster, topic string
	id             [16]byte
	leaders        []string // addresses, by partition; empty for none
	until          time.Time
}

// has reports whether the topic has a partition. The number may come from a checkpoint that a client has committed.
func (p remoteTopic) has(partition int32) bool {
	return partition >= 0 && int(partition) < len(p.leaders)
}

// partition returns the partition upstream that gets the records of one here.
func (p remoteTopic) partition(here int32) int32 { return here % int32(len(p.leaders)) }

// connectionLost returns the unreachableError for a cause. It closes the idle connections too: after an outage, TCP's
// retransmission backoff would delay what is sent on them.
func (l *link) connectionLost(cause error) error {
	l.closeIdle()
	return &unreachableError{cause: cause, retryAt: time.Now().Add(redialPause)}
}

// find returns the metadata of an upstream topic. While the cluster is unreachable, one caller tries in each
// redialPause and the others get its error.
func (l *link) find(ctx context.Context, topic string) (remoteTopic, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p, ok := l.topics[topic]; ok && time.Now().Before(p.until) {
		return p, nil
	}
	if l.unreachable != nil && time.Now().Before(l.unreachable.retryAt) {
		return remoteTopic{}, l.unreachable
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	var resp *kmsg.MetadataResponse
	var err error
	for _, addr := range slices.Concat(l.brokers, l.cfg.Brokers) {
		if resp, err = ask[*kmsg.MetadataResponse](ctx, l, addr, req); err == nil || ctx.Err() != nil {
			break
		}
	}
	if errors.As(err, &l.unreachable) {
		l.unreachable.confirmed = true
	}
	if err != nil {
		return remoteTopic{}, err
	}
	l.unreachable = nil
	p := remoteTopic{topic: topic, until: time.Now().Add(metadataMaxAge)}
	if resp.ClusterID != nil {
		p.cluster = *resp.ClusterID
	}
	if len(resp.Topics) != 1 {
		return p, fmt.Errorf("the upstream cluster named %d topics for one", len(resp.Topics))
	}
	t := resp.Topics[0]
	if err := topicError(topic, t.ErrorCode); err != nil {
		return p, err
	}
	l.brokers = nil
	addrs := map[int32]string{}
	for _, b := range resp.Brokers {
		addrs[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		if len(l.brokers) < 3 {
			l.brokers = append(l.brokers, addrs[b.NodeID])
		}
	}
	p.id, p.leaders = t.TopicID, make([]string, len(t.Partitions))
	for _, part := range t.Partitions {
		if int(part.Partition) < len(p.leaders) && part.Partition >= 0 {
			p.leaders[part.Partition] = addrs[part.Leader]
		}
	}
	if len(p.leaders) == 0 {
		return p, fmt.Errorf("topic %s has no partitions upstream", topic)
	}
	if l.topics == nil {
		l.topics = map[string]remoteTopic{}
	}
	l.topics[topic] = p
	return p, nil
}

// invalidate drops a topic from the cache.
func (l *link) invalidate(topic string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.topics, topic)
}

// ask sends a request within requestTimeout. Its error is an unreachableError or a refusal.
func ask[R kmsg.Response](ctx context.Context, l *link, addr string, req kmsg.Request) (none R, err error) {
	resp, err := l.request(ctx, addr, req, requestTimeout)
	if err != nil {
		return none, l.classifyError(err)
	}
	return resp.(R), nil
}

func (l *link) classifyError(err error) error {
	var said *refusal
	if errors.As(err, &said) {
		return said
	}
	if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
		err = errors.New("no answer in time")
	}
	return l.connectionLost(err)
}

// topicError returns the error for a Kafka error code, nil for none. A code that is not retriable gives a refusal.
func topicError(topic string, code int16) error {
	err := kerr.ErrorForCode(code)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return &refusal{fmt.Sprintf("the upstream cluster has no topic %s; create it there", topic)}
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return &refusal{fmt.Sprintf("the upstream cluster does not let this node write to topic %s; allow it there", topic)}
	case kerr.IsRetriable(err):
		return fmt.Errorf("topic %s upstream: %w", topic, err)
	}
	return &refusal{fmt.Sprintf("the upstream cluster refuses records for topic %s: %v", topic, err)}
}

// newProducer returns the position with a new producer id, for an upstream partition.
func (l *link) newProducer(ctx context.Context, at remoteTopic, partition int32, pos position) (position, error) {
	end, err := l.end(ctx, at, partition)
	if err != nil {
		return pos, err
	}
	resp, err := ask[*kmsg.InitProducerIDResponse](ctx, l, at.leaders[partition], kmsg.NewPtrInitProducerIDRequest())
	if err != nil {
		l.invalidate(at.topic)
	} else {
		err = topicError(at.topic, resp.ErrorCode)
	}
	if err != nil {
		return pos, err
	}
	return pos.withProducer(resp.ProducerID, resp.ProducerEpoch, at, partition, end), nil
}

// end returns the end of a partition upstream.
func (l *link) end(ctx context.Context, at remoteTopic, partition int32) (int64, error) {
	return l.offset(ctx, at, partition, -1)
}

// offset returns the offset upstream for a time: -1 is the end, -2 the start.
func (l *link) offset(ctx context.Context, at remoteTopic, partition int32, time int64) (int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp = partition, time
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: at.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, err := ask[*kmsg.ListOffsetsResponse](ctx, l, at.leaders[partition], req)
	if err != nil {
		l.invalidate(at.topic)
		return 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, errors.New("the upstream cluster did not answer for one partition")
	}
	got := resp.Topics[0].Partitions[0]
	if err := topicError(at.topic, got.ErrorCode); err != nil {
		l.invalidate(at.topic)
		return 0, err
	}
	return got.Offset, nil
}
