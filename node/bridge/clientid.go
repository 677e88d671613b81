package bridge

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"edged/record"
)

// portableIDBytes is the length of a client id that every broker must accept.
const portableIDBytes = 23

// DefaultClientIDs returns the client ids for a bridge without that option. Both are the same on all nodes of a cluster,
// and in no other cluster. A bridge keeps the id with which it began, because the remote broker has its session under
// that id: a new bridge takes the short id.
func DefaultClientIDs(cluster record.ClusterID, name string) (long, short string) {
	long = fmt.Sprintf("edged-%x-%s", cluster[:6], name)
	if len(long) <= portableIDBytes {
		return long, long
	}
	return long, fmt.Sprintf("edged-%x-%04x", cluster[:6], uint16(record.CRC32C(0, []byte(name))))
}

// clientID returns the id of a bridge that has a state.
func (c Config) clientID(own state) string {
	if own.ShortID && c.ShortClientID != "" {
		return c.ShortClientID
	}
	return c.Spec.ClientID
}

// testClientID returns an id that is as long as that of the bridge, and differs from it.
func (c Config) testClientID(ctx context.Context) string {
	id := c.Spec.ClientID
	if c.ShortClientID != "" {
		// Without an answer, the bridge counts as new. Swapping nothing for nothing only reads.
		stored, _ := c.Site.Swap(ctx, record.TopicPartition{}, Checkpoint{}, Checkpoint{})
		var own state
		if json.Unmarshal([]byte(stored.Note), &own) != nil {
			own.ShortID = true
		}
		id = c.clientID(own)
	}
	const mark = "test"
	if len(id) < 2*len(mark) { // Little of such an id would stay, and another site may have the result.
		return id + "-" + mark
	}
	stem := strings.ToValidUTF8(id[:len(id)-len(mark)], "")
	if stem+mark == id {
		return stem + strings.ToUpper(mark)
	}
	return stem + mark
}
