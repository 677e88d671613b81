// Package sharedaddr is the protocol between a node and the holder of the site's shared address on its machine. The
// holder is a program of root; see package addrholder. So the node itself needs no capability.
//
// The holder connects to the node's Unix socket, and sends Magic and the address as one line. The node then sends a
// Report as a line of JSON in each ReportEvery. The connection is a lease: while it lasts, the node treats the address
// as its own. The holder ends the lease by closing its direction, and the node closes the other when its clients have
// left the address. The reports go on until then. A node that stops ends the lease in the same way, unasked.
package sharedaddr

import (
	"bufio"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"time"
)

// Magic begins a lease. No network port takes it.
const Magic = "EDGA"

// ReportEvery is the time between two reports.
const ReportEvery = 250 * time.Millisecond

// maxRequestBytes bounds the line of a request.
const maxRequestBytes = 64

// State says how well a node can serve at the shared address. The values are protocol.
type State string

// The states. A holder takes any other value for Unfit.
const (
	Ready   State = "ready"   // The node is ready, as for /readyz, or has a slow disk and no ready successor.
	Running State = "running" // The node is not ready, but serves what it can if no other node is.
	Unfit   State = "unfit"   // The node must not hold the address.
)

// Report is what a node tells its holder. The names of its fields are protocol.
type Report struct {
	State State `json:"state"`
	// Missing is the number of other nodes that this node does not reach. They may hold the address too.
	Missing int `json:"missing"`
}

// Request begins a lease.
func Request(w io.Writer, addr netip.Addr) error {
	_, err := fmt.Fprintf(w, "%s%s\n", Magic, addr)
	return err
}

// ReadRequest returns the address of a lease. The magic has not been read yet.
func ReadRequest(r io.Reader) (netip.Addr, error) {
	line, err := bufio.NewReader(io.LimitReader(r, maxRequestBytes)).ReadString('\n')
	if err != nil {
		return netip.Addr{}, err
	}
	return netip.ParseAddr(strings.TrimSpace(strings.TrimPrefix(line, Magic)))
}
