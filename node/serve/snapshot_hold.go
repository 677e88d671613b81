package serve

import (
	"context"
	"time"

	"edged/metadata"
	"edged/transport/wire"
)

// holdCommits serves wire.SnapshotRequest.Hold.
func (srv *Server) holdCommits(ctx context.Context, log int32, _ time.Duration) (int64, error) {
	if srv.Node.Ready() == nil && srv.View.CaughtUp() && srv.View.Picture().Topic(metadata.GroupsTopic) == nil {
		return wire.CommitsNoLog, nil
	}
	_, err := srv.confirmedLog(ctx, log)
	return wire.CommitsNone, err
}
