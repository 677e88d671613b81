package retention

import (
	"errors"
	"time"

	"edged/internal/data/keep"
	"edged/metadata"
	"edged/node/board"
	"edged/node/serve"
	"edged/record"
)

// This file collects the inputs of keep.Decide.

// logIndex finds offsets by time and size. storage.Store implements it.
type logIndex interface {
	FindRetentionPoint(g record.GroupID, beforeMs, keepBytes int64, limit record.Offset) (record.Offset, bool, error)
	OffsetForTime(g record.GroupID, ms int64, limit record.Offset) (record.Offset, int64, bool, error)
	Records(g record.GroupID, from, until record.Offset) (int64, error)
}

func policyOf(n Node, t *metadata.Topic) keep.Policy {
	c := serve.ConfigsInForce(t)
	p := keep.Policy{
		Ms: c.RetentionMs, Bytes: c.RetentionBytes, OwnTime: t.Settings[metadata.RetentionMs] != "",
		Compacts: c.Cleanup != metadata.CleanupDelete, CompactOnly: c.Cleanup == metadata.CleanupCompact,
		Forwards: c.Upstream != "", WaitsForUpstream: c.UpstreamKeeps, WaitsForReaders: n.KeepsForBridges(t),
	}
	if limit := keep.Automatic(t.Settings); limit > 0 && n.Mapped(t.Name) {
		p.Automatic = limit
	}
	return p
}

func holdsOn(n Node, t *metadata.Topic, number int) keep.Holds {
	return keep.Holds{Upstream: n.ArrivedUpstream(t, number), Readers: n.SentByBridges(t, number)}
}

// measure adds to l where the limits of p fall. A limit that cannot be read deletes nothing, and the other still counts.
func measure(index logIndex, g record.GroupID, p keep.Policy, l keep.Log, nowMs int64) (keep.Log, error) {
	var sizeErr, timeErr error
	if p.Bytes != keep.Unlimited {
		l.Oversize, _, sizeErr = index.FindRetentionPoint(g, 0, p.Bytes, l.End)
	}
	if p.Ms != keep.Unlimited && l.ClockTrusted {
		l.Expired, _, timeErr = index.FindRetentionPoint(g, max(nowMs-p.Ms, 0), -1, l.End)
	}
	if l.Expired > l.Start {
		var found bool
		if l.Unstamped, _, found, timeErr = index.OffsetForTime(g, board.EarliestTime.UnixMilli(), l.End); !found {
			l.Unstamped = l.End
		}
	}
	return l, errors.Join(sizeErr, timeErr)
}

// effectOn returns what p deletes of a log once nothing delays it: no reader, no clock and no recent arrival.
func effectOn(index logIndex, g record.GroupID, p keep.Policy, l keep.Log, nowMs int64) (e keep.Effect, err error) {
	l.Settled, l.ClockTrusted = l.End, true
	if l, err = measure(index, g, p, l, nowMs); err != nil {
		return e, err
	}
	d := keep.Decide(p, l, keep.NoHolds())
	if e.Stored, err = index.Records(g, l.Start, l.End); err != nil || d.By == keep.NoLimit {
		return e, err
	}
	left, err := index.Records(g, d.Start, l.End)
	if err != nil {
		return e, err
	}
	e.Records = e.Stored - left
	e.OldestMs, e.NewestMs, err = timesBefore(index, g, d.Start, nowMs)
	return e, err
}

// previewOn is effectOn with Effect.Soon: a short time deletes the rest while the owner reads the warning.
func previewOn(index logIndex, g record.GroupID, p keep.Policy, l keep.Log, nowMs int64) (keep.Effect, error) {
	e, err := effectOn(index, g, p, l, nowMs)
	if err != nil {
		return e, err
	}
	later, err := effectOn(index, g, p, l, nowMs+time.Minute.Milliseconds())
	e.Soon = max(later.Records-e.Records, 0)
	return e, err
}

// timesBefore returns the first and the newest real timestamp of the batches before an offset, 0 if there is none.
func timesBefore(index logIndex, g record.GroupID, end record.Offset, nowMs int64) (first, newest int64, err error) {
	_, first, found, err := index.OffsetForTime(g, board.EarliestTime.UnixMilli(), end)
	if !found {
		return 0, 0, err
	}
	newest = first
	for most := nowMs; newest < most && err == nil; { // a binary search
		middle := newest + (most-newest+1)/2
		var ms int64
		if _, ms, found, err = index.OffsetForTime(g, middle, end); found {
			newest = max(ms, middle)
		} else {
			most = middle - 1
		}
	}
	return first, newest, err
}
