package edgectl

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"edged/client"
	"edged/internal/admin"
	"edged/internal/text/units"
	"edged/node/backup"
	"edged/node/backup/lastbackup"
	"edged/record"
	"edged/transport/wire"

	"github.com/urfave/cli/v2"
)

const (
	lastBackupTimeout = 3 * time.Second
	// A backup on a node's own device leaves this much and a tenth of it free. The node deletes or refuses records only with less.
	ownDeviceSpare = 32 << 20
)

// askLiveNodes returns the answers of the connected node and of the other live ones.
func askLiveNodes[Q, A any](ctx context.Context, cl client.Admin, nodes []wire.Node, op admin.Op[Q, A], req Q) (answers []A) {
	ctx, cancel := context.WithTimeout(ctx, lastBackupTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	ask := func(addr string) {
		if a, err := op.CallAt(ctx, cl, addr, req); err == nil {
			mu.Lock()
			defer mu.Unlock()
			answers = append(answers, a)
		}
	}
	for _, n := range nodes {
		if n.Alive && len(nodes) > 1 {
			wg.Go(func() { ask(n.Native) })
		}
	}
	ask("")
	wg.Wait()
	return answers
}

// reportBackupFailure tells the nodes of a run that has failed. A person who has ended the run needs no reminder, and a
// run that holds the directory reports its own result.
func reportBackupFailure(c *cli.Context, cl client.Admin, nodes []wire.Node, dir string, cause error) {
	if c.Context.Err() != nil || errors.Is(cause, errDeclined) || errors.Is(cause, backup.ErrLocked) {
		return
	}
	failure := lastbackup.Failure{Dir: absolutePath(dir), Cause: oneLine(cause), Scheduled: c.Bool("scheduled")}
	if older, ok := errors.AsType[*backup.OlderClusterError](cause); ok {
		failure.Lacking = older.Records
	}
	askLiveNodes(c.Context, cl, nodes, lastbackup.Failed, failure)
}

// forgetBackups makes the nodes forget that the site has made backups.
func forgetBackups(c *cli.Context) error {
	return withAdmin(c, func(ctx context.Context, cl client.Admin) error {
		md, err := cl.Metadata(ctx, []string{})
		if err == nil {
			_, err = lastbackup.Forget.Call(ctx, cl, struct{}{})
		}
		if err != nil {
			return err
		}
		askLiveNodes(ctx, cl, md.Nodes, lastbackup.Forget, struct{}{})
		return done(c, "the running nodes expect no further backup")
	})
}

// absolutePath returns a path as a command in any directory can name it.
func absolutePath(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		return absolute
	}
	return path
}

// lastBackup returns the newest backup that a node knows of, or nil if no node can tell.
func lastBackup(ctx context.Context, cl client.Admin, nodes []wire.Node) (last *lastbackup.State) {
	for _, s := range askLiveNodes(ctx, cl, nodes, lastbackup.Get, struct{}{}) {
		if s.Device = ""; last == nil || s.Time.After(last.Time) {
			last = &s
		}
	}
	return last
}

func lastBackupText(s *lastbackup.State) string {
	const day = 24 * 60 * 60
	age := (time.Duration(s.AgeSeconds) * time.Second).String()
	if s.AgeSeconds < 0 {
		return "none; run: edgectl backup DIR"
	} else if s.AgeSeconds >= 2*day {
		age = units.Count(s.AgeSeconds/day, "day")
	}
	if s.OwnDevice {
		return age + " ago, on the same device as the data"
	}
	return age + " ago"
}

// onOwnDevice reports whether dir, which need not exist yet, shares its file system with the data of a node.
func onOwnDevice(dir string, nodes []lastbackup.State) bool {
	id, _, _ := lastbackup.Disk(dir)
	if id == "" {
		id, _, _ = lastbackup.Disk(filepath.Dir(filepath.Clean(dir)))
	}
	return id != "" && slices.ContainsFunc(nodes, func(s lastbackup.State) bool { return s.Device == id })
}

// leaveRoom refuses a write that would take space which the node needs.
func leaveRoom(dir string, bytes int64) error {
	if _, free, total := lastbackup.Disk(dir); free-bytes < total/10+ownDeviceSpare {
		return fmt.Errorf("the backup stops, because the node needs the last %s of its device: delete %s, and back up to another disk",
			bytesText(free), dir)
	}
	return nil
}

// nodeHere returns the node of this machine, or 0 if the command does not use its socket.
func nodeHere(ctx context.Context, c *cli.Context, cl client.Admin) record.NodeID {
	if localDial(c) == nil {
		return 0
	}
	d, _ := cl.DescribeNode(ctx, record.NoNode) // After an error the id is 0.
	return d.ID
}

// isLeftToAnotherBoard reports whether a timer has started this run on a board without the stick. Boards from one image
// all have the timer.
func isLeftToAnotherBoard(c *cli.Context, cl client.Admin, nodes []wire.Node, here record.NodeID, dir string) bool {
	if _, err := os.Stat(dir); !c.Bool("scheduled") || !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	states := askLiveNodes(c.Context, cl, nodes, lastbackup.Get, struct{}{})
	states = slices.DeleteFunc(states, func(s lastbackup.State) bool { return s.Time.IsZero() })
	byTime := func(a, b lastbackup.State) int { return a.Time.Compare(b.Time) }
	return len(states) > 0 && slices.MaxFunc(states, byTime).IsFreshFromAnother(here)
}
