package bridge

import (
	"context"
	"sync"
)

// The messages of one MQTT topic can wait in two logs, after an import or a new rule of mqtt-map. The older log is then
// read first, up to where it ended when the bridge started:
//
//   - An imported or former log is older than each log that is listed after it.
//   - A log that the bridge has begun to send is older than a log whose first record still waits.

// readOrder has, for each source, a channel that is closed when the source no longer holds up newer logs.
type readOrder map[Source]chan struct{}

// readTurn is the place of one source in the readOrder.
type readTurn struct {
	former   []chan struct{} // Each source waits for these.
	current  []chan struct{} // Only a log whose first record waits does. The list is empty for a former log.
	caughtUp func()          // It reports that all is read that the source had at the start, or that it is gone.
}

// turnsOf adds the new sources of a list to the order, and returns their turns.
func (o readOrder) turnsOf(all []Source) map[Source]readTurn {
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
		if !src.isOlder() {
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
