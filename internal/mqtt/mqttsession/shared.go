package mqttsession

import (
	"edged/internal/mqtt/mqttmsg"
	"edged/internal/mqtt/mqttstate"
)

// TaskSource is the shared subscription that a task comes from. The session only reads its filter. Its conn calls the other
// methods to carry out effects.
type TaskSource interface {
	FullFilter() string // $share/GROUP/FILTER
	Finish(*ShareTask)
	TakeBack(*ShareTask)
	OfferAgain()
}

// ShareTask is a message of a lease.
type ShareTask struct {
	*mqttmsg.Message
	Source  TaskSource
	Matched string // the FILTER of its source
	Lease   *OpenLease
}

// OpenLease is a lease with unacknowledged messages.
type OpenLease struct {
	mqttstate.Span
	Left int
}
