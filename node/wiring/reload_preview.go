package wiring

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"edged/internal/terminal/confirm"
	"edged/internal/text/units"
	"edged/node/bridge"
	"edged/node/config/reload"
)

// serveReloadPreview tells edged reload what the new settings would cost. Settings that the node will refuse cost nothing.
func (n *Node) serveReloadPreview(nc net.Conn) {
	var effect reload.Effect
	if n.opts.LoadConfig != nil && n.notMember() == nil {
		next, err := n.opts.LoadConfig()
		if err == nil && n.Config().CheckReload(next) == nil {
			effect.Losses = append(n.percentWarning(next.RetentionPercent), n.bridgeWarnings(next)...)
		}
	}
	if err := reload.ServePreview(nc, effect); err != nil {
		n.log.Debug("edged reload got no preview", "err", err)
	}
}

// percentWarning says what a lower retention-percent deletes.
func (n *Node) percentWarning(percent int) []string {
	switch e, err := n.retention.PreviewPercent(n.ctx, int64(percent)); {
	case err != nil:
		return []string{fmt.Sprintf("retention-percent %d may delete records, which cannot be counted: %s", percent, inLine(err))}
	case e.Records > 0:
		return []string{fmt.Sprintf("retention-percent %d deletes %s%s", percent, units.Count(e.Records, "record"),
			confirm.Age(e.OldestMs, e.NewestMs, time.Now()))}
	}
	return nil
}

// bridgeWarnings names the backlog of each bridge that next no longer has.
func (n *Node) bridgeWarnings(next Config) (warnings []string) {
	ctx, cancel := context.WithTimeout(n.ctx, callTimeout)
	defer cancel()
	specs, _ := next.MQTTBridges() // Load has checked them
	for _, b := range n.bridges.Specs() {
		name := b.Name
		if slices.ContainsFunc(specs, func(s bridge.Spec) bool { return s.Name == name }) {
			continue
		}
		behind, backlog := n.bridges.State(ctx, name).Behind, "its backlog"
		if behind > 0 {
			backlog += " of up to " + units.Count(behind, "message")
		}
		if behind != 0 {
			warnings = append(warnings, fmt.Sprintf("this removes bridge %s; %s is never sent, unless another node has the bridge", name, backlog))
		}
	}
	return warnings
}
