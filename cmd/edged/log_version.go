package main

import (
	"context"
	"log/slog"
	"sync"
)

// versionStamp is a slog.Handler that adds the version to the first line of the log. A line of its own would be missing
// at a log-level above info, and would stand before the error of a refused start.
type versionStamp struct {
	slog.Handler
	first *sync.Once // All handlers that derive from one logger share first.
}

func newVersionStamp(inner slog.Handler) slog.Handler {
	return versionStamp{inner, new(sync.Once)}
}

func (s versionStamp) Handle(ctx context.Context, r slog.Record) (err error) {
	written := false
	// The line is written inside Do, so that the line of another goroutine cannot come before it.
	s.first.Do(func() {
		stamped := r.Clone()
		stamped.AddAttrs(slog.String("own_version", version)) // The line may be about another node.
		err = s.Handler.Handle(ctx, stamped)
		written = true
	})
	if written {
		return err
	}
	return s.Handler.Handle(ctx, r)
}

func (s versionStamp) WithAttrs(as []slog.Attr) slog.Handler {
	return versionStamp{s.Handler.WithAttrs(as), s.first}
}

func (s versionStamp) WithGroup(name string) slog.Handler {
	return versionStamp{s.Handler.WithGroup(name), s.first}
}
