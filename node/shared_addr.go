package node

import (
	"encoding/json"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"edged/internal/base/sharedaddr"
	"edged/internal/cluster/verdict"
	"edged/record"
	"edged/transport/kafka"
)

const (
	// handoverTime is how long a node that has stopped being ready takes no Kafka or HTTP connection at the shared
	// address. The address moves within that time, if another node is ready.
	handoverTime = 3 * time.Second
	// answerTime is how long the requests in hand then have for their answers, and closeTime how long the closes have to
	// leave the machine.
	answerTime = 200 * time.Millisecond
	closeTime  = 50 * time.Millisecond
)

// serveLease reports to the holder until either side ends the lease. A node has one lease at a time.
func (n *Node) serveLease(nc net.Conn) {
	var reader sync.WaitGroup
	defer reader.Wait()
	defer func() { _ = nc.Close() }() // The holder sees the end in any case.
	_ = nc.SetReadDeadline(time.Now().Add(localTimeout))
	addr, err := sharedaddr.ReadRequest(nc)
	if err != nil || !n.shared.Swap(netip.Addr{}, addr) {
		return
	}
	defer n.shared.Swap(addr, netip.Addr{})
	defer n.serveSharedHTTP(addr)()
	defer n.leaveSharedAddr()
	n.pairer.Wake() // The certificate may lack the address.

	ended := make(chan struct{})
	reader.Go(func() {
		_ = nc.SetReadDeadline(time.Time{})
		_, _ = io.Copy(io.Discard, nc) // Any error is the end of the lease.
		close(ended)
	})
	ticker := time.NewTicker(sharedaddr.ReportEvery)
	defer ticker.Stop()
	wasReady := false
	for {
		report := n.leaseReport()
		isReady := report.State == sharedaddr.Ready
		switch {
		case isReady:
			n.shared.RefuseFor(0)
		case wasReady:
			n.leaveSharedAddr()
		}
		wasReady = isReady
		_ = nc.SetWriteDeadline(time.Now().Add(localTimeout))
		if err := json.NewEncoder(nc).Encode(report); err != nil {
			return
		}
		select {
		case <-ticker.C:
		case <-ended:
			return
		case <-n.ctx.Done():
			return
		}
	}
}

func (n *Node) leaseReport() sharedaddr.Report {
	report := sharedaddr.Report{State: sharedaddr.Ready}
	// keepalived waits about as long as the verdict before it moves the address, so the report does not wait too.
	isLosingMajority := !verdict.IsSettled(n.linksTo(n.view.Voters(record.MetadataGroup)))
	switch {
	case n.cfg.IsWitness():
		report.State = sharedaddr.Unfit
	case isLosingMajority, n.unready() != nil:
		report.State = sharedaddr.Running
	}
	for _, node := range n.view.Picture().NodesSorted() {
		if node.ID != n.view.Self() && n.ports.forwarder.DeadFor(node.ID) > 0 {
			report.Missing++
		}
	}
	return report
}

// leaveSharedAddr ends the Kafka and HTTP connections at the shared address, before the holder lets the address go. A
// machine cannot send from an address that it has lost, so a client that waits for an answer would wait for its timeout.
//
// MQTT connections stay, because a node that is not ready may still deliver live messages. Their keepalive ends them.
func (n *Node) leaveSharedAddr() {
	n.shared.RefuseFor(handoverTime)
	n.ports.kafkaServer.SendAway(answerTime, func(at kafka.Listener) bool { return n.shared.Is(at.Local) })
	n.ports.httpConns.closeRefused(false)
	time.Sleep(answerTime)
	n.ports.httpConns.closeRefused(true)
	time.Sleep(closeTime)
}
