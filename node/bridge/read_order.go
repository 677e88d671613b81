package bridge

import (
	"context"
	"slices"
	"sync"
)

// The messages of one MQTT topic can wait in two logs, after an import or a new rule of mqtt-map. The older log is then
// read first, up to where it ended when the bridge started:
//
//   - An imported or former log is older than each log that is listed after it.
//   - A log that mqtt-map has added to the bridge's logs is the newest, as long as its first record waits.
//
// All other logs are read side by side, so that no backlog holds up the alarms in another log.

// maxFirstLogs bounds firstLogs in a checkpoint. A bridge with more logs takes none for added.
const maxFirstLogs = 16

// firstLogs has the digests of the log topics with which a bridge has begun. It is nil if they are unknown.
type firstLogs []uint32

func logDigest(topic string) uint32 { return uint32(digestOf(topic, nil)) }

func firstLogsOf(topics []string) (first firstLogs) {
	if len(topics) > maxFirstLogs {
		return nil
	}
	for _, topic := range topics {
		first = append(first, logDigest(topic))
	}
	return first
}

func (f firstLogs) isAdded(topic string) bool {
	return f != nil && !slices.Contains(f, logDigest(topic))
}

// readOrder has, for each source, a channel that is closed when the source no longer holds up newer logs.
type readOrder map[Source]chan struct{}

// readTurn is the place of one source in the readOrder.
type readTurn struct {
	former   []chan struct{} // Each source waits for these.
	current  []chan struct{} // Only an added log has this list, and waits for it until its first record is sent.
	caughtUp func()          // It reports that all is read that the source had at the start, or that it is gone.
}

// turnsOf adds the new sources of a list to the order, and returns their turns.
func (o readOrder) turnsOf(all []Source, first firstLogs) map[Source]readTurn {
	turns := map[Source]readTurn{}
	var former, current []chan struct{}
	for _, src := range all {
		if o[src] == nil {
			done := make(chan struct{})
			o[src] = done
			turns[src] = readTurn{former: former, caughtUp: sync.OnceFunc(func() { close(done) })}
		}
		if src.isOlder() {
			former = append(former, o[src])
		} else {
			current = append(current, o[src])
		}
	}
	for src, turn := range turns {
		if !src.isOlder() && first.isAdded(src.Topic) {
			turn.current = current
			turns[src] = turn
		}
	}
	return turns
}

func (s Source) isOlder() bool { return s.Imported || s.Former }

// await returns when the older logs are read, or when ctx ends. isUnsent is true if the log's first record waits.
func (t readTurn) await(ctx context.Context, isUnsent bool) {
	awaitAll(ctx, t.former)
	if isUnsent && len(t.current) > 0 {
		t.caughtUp() // Two such logs do not wait for each other.
		awaitAll(ctx, t.current)
	}
}

func awaitAll(ctx context.Context, all []chan struct{}) {
	for _, done := range all {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
}
