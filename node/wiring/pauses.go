package wiring

import (
	"fmt"
	"sync"
	"time"

	"edged/node/board"
	"edged/partition"
	"edged/record"
)

// pausing holds the links that pause again and again, as the Core found them.
type pausing struct {
	mu sync.Mutex
	m  map[record.NodeID]partition.LinkPause
}

// set reports whether the link has begun or ceased to pause.
func (p *pausing) set(l partition.LinkPause) (changed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, was := p.m[l.Node]
	if l.Pause == 0 {
		delete(p.m, l.Node)
		return was
	}
	if p.m == nil {
		p.m = map[record.NodeID]partition.LinkPause{}
	}
	p.m[l.Node] = l
	return !was
}

func (p *pausing) of(node record.NodeID) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.m[node].Pause
}

// pausingLinks returns how many connected links pause again and again.
func (n *Node) pausingLinks() (count int) {
	for _, s := range n.peers.Peers() {
		if s.Up && n.health.pausing.of(s.Node) > 0 {
			count++
		}
	}
	return count
}

// onPause handles a report of the Core about a link.
func (n *Node) onPause(l partition.LinkPause) {
	if !n.health.pausing.set(l) {
		return
	}
	if l.Pause == 0 {
		n.infoEvent(board.EventNetwork, fmt.Sprintf("the link from %s pauses no longer", n.view.NodeText(l.Node)))
		return
	}
	n.warnEvent(board.EventNetwork, fmt.Sprintf("the link from %s pauses again and again, for %v just now: Wi-Fi that saves power? (iw dev wlan0 set power_save off, there and here); its silence is borne for %v",
		n.view.NodeText(l.Node), l.Pause.Round(10*time.Millisecond), l.Patience.Round(10*time.Millisecond))+n.cpuHint())
}
