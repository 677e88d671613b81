package wiring

import (
	"errors"

	"edged/internal/finding"
	"edged/node/board"
	"edged/node/health/crash"
	"edged/node/health/crashloop"
)

// beginRun counts the previous run if that ended uncleanly. It comes before the store opens, which may be what crashes.
//
// The state in the identity would count too much: a node that is in doubt after a power cut, or whose disk is full,
// leaves that state "running" at each clean stop.
func (n *Node) beginRun() {
	boot := n.opts.boot
	// A program that embeds the node with a clock of its own still runs on a real machine.
	if boot.id == "" && n.opts.FS == nil {
		boot.id, boot.uptime = board.KernelBoot()
	}
	run, err := crashloop.Begin(n.dataDir(), boot.id, boot.uptime)
	if err != nil {
		n.log.Warn("a crash of this run will not be counted", "err", inLine(err))
	}
	n.run = run
}

// endRun notes a clean end, unless Run is about to return a failure that ends the node.
func (n *Node) endRun(failure error) {
	_, reopens := errors.AsType[*ReopenError](failure)
	if failure != nil && !reopens {
		return
	}
	if err := n.run.EndCleanly(); err != nil {
		n.log.Warn("the next start may count this stop as a crash", "err", inLine(err))
	}
}

func (n *Node) crashFindings() []finding.Finding {
	report, _ := crash.Last(n.stateDir())
	return n.run.Findings(report)
}
