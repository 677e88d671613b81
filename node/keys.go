package node

import (
	"context"

	"edged/transport/wire"
)

// maxLastValues bounds the cache of last values on a large machine.
const maxLastValues = 8 * mib

// Keys returns the last values of a topic; see wire.KeysSource.
func (b nativeBroker) Keys(ctx context.Context, req wire.KeysRequest, show func([]byte) bool) (wire.KeysResponse, error) {
	if err := b.n.notReady(); err != nil {
		return wire.KeysResponse{}, err
	}
	return b.n.ports.lastValues.Keys(ctx, req, show)
}
