package keep

import (
	"cmp"
	"context"
	"time"

	"edged/internal/admin"
)

// Preview asks what a change of a topic's settings would delete. Any node answers for the whole cluster.
var Preview = admin.Define[Change, Effect]("retention.preview", admin.Describe)

// Change is a proposed change of a topic's settings, with values as in wire.AlterTopicRequest.
type Change struct {
	Topic string            `json:"topic"`
	Set   map[string]string `json:"set,omitempty"`
	Unset []string          `json:"unset,omitempty"`
}

// Effect is what a Change would do.
type Effect struct {
	// Records of the Stored ones would be deleted that today's settings keep. That includes those which go only after
	// they are forwarded, or once the clock is trusted.
	Records int64 `json:"records"`
	Stored  int64 `json:"stored"`
	// OldestMs and NewestMs are their timestamps, in Unix milliseconds; 0 if not known.
	OldestMs int64 `json:"oldest_ms"`
	NewestMs int64 `json:"newest_ms"`
	// Soon counts the further records that the change lets expire within a minute.
	Soon int64 `json:"soon,omitempty"`
	// Compacts is set if the change turns compaction on. Records does not count the older values of keys.
	Compacts bool `json:"compacts,omitempty"`
	// Unknown counts the partitions whose leader did not answer. The other fields leave them out.
	Unknown int `json:"unknown,omitempty"`
	// Notes are sentences for the owner: that the automatic size limit ends, or that the time does not fit.
	Notes []string `json:"notes,omitempty"`
}

// Add counts the records of another partition.
func (e *Effect) Add(other Effect) {
	e.Records, e.Stored = e.Records+other.Records, e.Stored+other.Stored
	e.Soon += other.Soon
	e.OldestMs = cmp.Or(min(e.OldestMs, other.OldestMs), e.OldestMs, other.OldestMs)
	e.NewestMs = max(e.NewestMs, other.NewestMs)
}

// Explain asks for the Line of each topic of users. Any node answers for the whole cluster.
var Explain = admin.Define[struct{}, []Line]("retention.explain", admin.Describe)

// Line says how far back a topic reaches. See Reach for the numbers.
type Line struct {
	Topic  string `json:"topic"`
	AgeMs  int64  `json:"age_ms"`
	FitsMs int64  `json:"fits_ms"`
	Binds  Limit  `json:"limit"`
	Text   string `json:"text"`             // continues the name of the topic
	Advice string `json:"advice,omitempty"` // if the owner's time does not fit
}

const linesTimeout = 2 * time.Second

// Lines calls Explain through a client.Admin. The lines add to a report, so a node that is older, slow or refuses gives
// none.
func Lines(ctx context.Context, client admin.Client) []Line {
	ctx, cancel := context.WithTimeout(ctx, linesTimeout)
	defer cancel()
	lines, _ := Explain.Call(ctx, client, struct{}{})
	return lines
}
