package wiring

import (
	"context"
	"errors"
	"fmt"
	"time"

	"edged/node/repair/resync"
	"edged/record"
	"edged/transport/wire"
)

// This file takes an embedded node from its start to what the options promise.

const (
	// A step is tried again after firstStepPause. The pause grows with the wait, by a share of it, up to maxStepPause.
	firstStepPause = 5 * time.Millisecond
	maxStepPause   = 500 * time.Millisecond
	stepPauseShare = 20
	// stepTimeout bounds one try of a step.
	stepTimeout = 5 * time.Second
)

// FirstStart has those options of node.Embed that apply to the first start.
type FirstStart struct {
	NoWait, CreateMQTTTopics bool
	User, Password           string
}

// startStep is a step of the start that may be repeated, also on the next node.
type startStep func(ctx context.Context, n *Node) error

// Prepare returns when Embed may return. The steps that cannot be taken by then go on in the background.
func (r *Runner) Prepare(ctx context.Context, opts FirstStart) error {
	steps := []startStep{checkSiteTaken, opts.makeFirstAdmin, checkReady, opts.checkPassword}
	if opts.NoWait && r.cfg.ExpectsPeers() {
		r.finishLater(append(steps, opts.createMQTTTopics)...)
		return nil
	}
	for _, step := range append(steps, unlessFull(opts.createMQTTTopics)) {
		if err := r.await(ctx, step); err != nil {
			return err
		}
	}
	if n := r.current.Load(); n != nil && len(n.missingMQTTTopics()) == 0 {
		r.finishLater()
	} else {
		r.finishLater(opts.createMQTTTopics)
	}
	return nil
}

// finishLater ends the first start, and takes the remaining steps in the background.
func (r *Runner) finishLater(steps ...startStep) {
	r.hasStarted.Store(true)
	r.wg.Go(func() {
		for _, step := range steps {
			if err := r.await(r.ctx, step); err != nil && r.ctx.Err() == nil {
				r.log.Error("an option of the embedded node has no effect", "err", inLine(err))
			}
		}
	})
}

// await repeats a step until it succeeds or is refused, the node fails at its first start, or ctx ends.
func (r *Runner) await(ctx context.Context, step startStep) error {
	began := time.Now()
	for {
		isFinal, err := r.try(ctx, step)
		if isFinal {
			return err
		}
		pause := min(firstStepPause+time.Since(began)/stepPauseShare, maxStepPause)
		select {
		case <-time.After(pause):
		case <-r.done:
			return r.err
		case <-ctx.Done():
			return fmt.Errorf("the node is not ready (%s): %w", inLine(err), ctx.Err())
		}
	}
}

// try takes a step on the present node. isFinal is false if another try may succeed.
func (r *Runner) try(ctx context.Context, step startStep) (isFinal bool, _ error) {
	n := r.current.Load()
	if n == nil {
		return false, errors.New("the node reopens")
	}
	if err := n.failure(); err != nil {
		return !r.hasStarted.Load() && !errors.Is(err, resync.ErrRestart), err
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	err := step(ctx, n)
	var answer *record.Error
	isRefused := errors.As(err, &answer) && !answer.Retriable
	return err == nil || isRefused, err
}

// unlessFull lets a step fail on a full disk, which does not pass by waiting.
func unlessFull(step startStep) startStep {
	return func(ctx context.Context, n *Node) error {
		if err := step(ctx, n); !n.isFull() {
			return err
		}
		return nil
	}
}

// checkReady returns why the node is not ready. No reason counts as a refusal.
func checkReady(_ context.Context, n *Node) error {
	if why := n.stillStarting(); why != nil {
		return errors.New(inLine(why))
	}
	return nil
}

// checkSiteTaken waits for the site file. A faulty file fails only the start of a site that has nothing else.
func checkSiteTaken(_ context.Context, n *Node) error { return n.site.Settled() }

// stillStarting returns what a client's first request could fail for. A full disk is not that: it does not pass by
// waiting, and the node serves reads.
func (n *Node) stillStarting() error {
	if err := n.unready(); err != nil && !errors.Is(err, record.ErrDiskFull) {
		return err
	}
	if !n.view.CaughtUp() || n.admission.WhyUnknown() != nil {
		return errors.New("the metadata has the ports of its last start")
	}
	return n.features.Pending()
}

// createMQTTTopics returns nil when this node knows all log topics of MQTT, or the options do not ask for them.
func (o FirstStart) createMQTTTopics(ctx context.Context, n *Node) error {
	if !o.CreateMQTTTopics {
		return nil
	}
	const partitions = 1 // All messages of a log topic have one order.
	for _, name := range n.missingMQTTTopics() {
		settings, err := brokerDeps{n}.MQTTLogSettings(ctx, partitions)
		if err != nil {
			return err
		}
		request := wire.CreateTopicRequest{Name: name, Partitions: partitions, Configs: settings}
		_, err = n.ports.router.Admin().CreateTopic(ctx, request)
		if err != nil && !errors.Is(err, record.ErrTopicExists) {
			return fmt.Errorf("cannot create the log topic %q of MQTT: %w", name, err)
		}
	}
	if missing := n.missingMQTTTopics(); len(missing) > 0 {
		return fmt.Errorf("this node does not know the log topic %q yet", missing[0])
	}
	return nil
}

func (n *Node) missingMQTTTopics() (missing []string) {
	for _, name := range *n.mqtt.logs.Load() {
		if n.view.Picture().Topic(name) == nil {
			missing = append(missing, name)
		}
	}
	return missing
}
