package wiring

import (
	"context"
	"time"

	"edged/internal/progress"
)

// This file has the loop that makes a new node when a node has ended for a fault that passes, such as a disk that
// failed for a moment. The program edged and an embedded node share the loop.

// The next node starts after firstPause. The pause doubles each time, up to MaxPause, and begins again at firstPause
// after a node has run for SteadyFor.
const (
	firstPause = time.Second
	MaxPause   = 5 * time.Minute
	SteadyFor  = 10 * time.Minute
)

// RunAndReopen calls runNode, and calls it again after a pause while goesOn accepts its error and ctx has not ended.
// RunAndReopen returns the last result of runNode.
func RunAndReopen(ctx context.Context, runNode func(context.Context) error, goesOn func(error) bool) error {
	pause := firstPause
	for {
		began := time.Now()
		err := runNode(ctx)
		if ctx.Err() != nil || !goesOn(err) {
			return err
		}
		if time.Since(began) > SteadyFor {
			pause = firstPause
		}
		if !progress.Sleep(ctx, pause) {
			return err
		}
		pause = min(2*pause, MaxPause)
	}
}
