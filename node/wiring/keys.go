package wiring

import (
	"context"
	"path/filepath"

	"edged/internal/progress"
	"edged/node/history/keys"
	"edged/node/metadata"
	"edged/transport/wire"
)

func (n *Node) newLastValues() *keys.Last {
	cfg := keys.LastConfig{
		Cluster: n.ports.router, MaxBytes: n.memory.LastValues(), Node: n.ident.Get().Node,
		DiskFull: n.board.Disk.Full,
		Times:    &n.times, Indexed: n.isIndexed, HasSetAside: n.hasSetAside,
		Compacted: func(name string) bool {
			t, err := n.view.Topic(name)
			return err != nil || t.Configs.Cleanup != metadata.CleanupDelete
		},
	}
	if dir := n.stateDir(); dir != "" {
		cfg.Dir = filepath.Join(dir, "last-values")
	}
	return keys.NewLast(cfg)
}

// runLastValues refreshes the last values of the topics that were asked for. The first time is soon, because a node may never
// run for an hour.
func (n *Node) runLastValues(ctx context.Context) {
	for pause := keys.RefreshEvery / 12; n.stateDir() != "" && progress.Sleep(ctx, pause); pause = keys.RefreshEvery {
		if n.notReady() == nil {
			n.ports.lastValues.Refresh(ctx, n.opts.Wall())
		}
	}
}

// Keys returns the last values of a topic; see wire.KeysSource.
func (b nativeBroker) Keys(ctx context.Context, req wire.KeysRequest, show func([]byte) bool) (wire.KeysResponse, error) {
	if err := b.n.notReady(); err != nil {
		return wire.KeysResponse{}, err
	}
	resp, err := b.n.ports.lastValues.Keys(ctx, req, show)
	if err == nil {
		b.n.ports.devices.MarkQuiet(ctx, req.Topic, resp.Keys)
	}
	return resp, err
}
