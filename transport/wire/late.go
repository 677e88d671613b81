package wire

import (
	"fmt"

	"edged/internal/late"
	"edged/record"
)

var errAbandoned = fmt.Errorf("%w: the connection was closed before the request was served; keep it open until the answer comes",
	record.ErrInterrupted)

// abandoned reports whether a request could undo a newer one, and its client has closed the connection. The list holds
// the frequent requests that cannot, so a new request is fenced without an entry.
func (q *request) abandoned() bool {
	switch q.head.api {
	case APIMetadata, APIOffsets, APIProducerID, APIStatus, APIDescribeNode, APIEvents, APIListGroups, APIDescribeGroup, APIKeys:
		return false
	default:
		return late.Abandoned(q.c.nc, q.resumed)
	}
}
