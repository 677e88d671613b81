//go:build linux

package test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"edged/client"
	"edged/transport/wire"
)

const (
	// slowKill is the time from a kill to the next acknowledgement beyond which the evidence is kept. In the long
	// run, the median must stay below that time.
	slowKill = 300 * time.Millisecond
	// probePause is the pause between two probes of the machine.
	probePause = 10 * time.Millisecond
	// maxEvents bounds a timeline. Later events are dropped.
	maxEvents = 100_000
	// frameHeader is the size of the length in front of a frame of the native protocol.
	frameHeader = 4
)

// killCount returns how many leaders to kill: EDGED_TEST_KILLS, or else usual.
func killCount(t testing.TB, usual int) int {
	t.Helper()
	text := os.Getenv("EDGED_TEST_KILLS")
	if text == "" {
		return usual
	}
	count, err := strconv.Atoi(text)
	if err != nil || count < 1 {
		t.Fatalf("EDGED_TEST_KILLS is %q: give a positive number", text)
	}
	return count
}

// killRecorder keeps the evidence of a slow failover: what the client did, what the nodes logged, and whether the
// machine stalled. Two goroutines probe the scheduler and the disk until the test ends.
type killRecorder struct {
	c        *cluster
	logSizes map[*node]int64 // at the start of the round

	mu struct {
		sync.Mutex
		events    []clientEvent
		oversleep time.Duration // the longest of the round
		fsync     time.Duration // the longest of the round
	}
}

// clientEvent is one line of a timeline. A frame is decoded only for a report, so that recording costs little.
type clientEvent struct {
	at       time.Time
	text     string
	frame    []byte
	isAnswer bool
}

func recordKills(c *cluster) *killRecorder {
	c.t.Helper()
	r := &killRecorder{c: c, logSizes: map[*node]int64{}}
	file, err := os.Create(filepath.Join(scratch(c.t), "probe"))
	if err != nil {
		c.t.Fatal(err)
	}
	var probes sync.WaitGroup
	probes.Go(r.probeScheduler)
	probes.Go(func() { r.probeDisk(file) })
	c.t.Cleanup(func() {
		probes.Wait()
		if err := file.Close(); err != nil {
			c.t.Error(err)
		}
	})
	return r
}

// pause waits between two probes. It returns false when the test ends.
func (r *killRecorder) pause() bool {
	select {
	case <-time.After(probePause):
		return true
	case <-r.c.t.Context().Done():
		return false
	}
}

func (r *killRecorder) probeScheduler() {
	for began := time.Now(); r.pause(); began = time.Now() {
		late := time.Since(began) - probePause
		r.mu.Lock()
		r.mu.oversleep = max(r.mu.oversleep, late)
		r.mu.Unlock()
	}
}

// probeDisk appends to a file on the nodes' file system, and syncs it as they sync their logs.
func (r *killRecorder) probeDisk(file *os.File) {
	for r.pause() {
		began := time.Now()
		_, err := file.Write([]byte{0})
		if err := errors.Join(err, file.Sync()); err != nil {
			r.c.t.Error(err)
			return
		}
		took := time.Since(began)
		r.mu.Lock()
		r.mu.fsync = max(r.mu.fsync, took)
		r.mu.Unlock()
	}
}

// client returns a client whose dials, frames and backoffs go into the timeline.
func (r *killRecorder) client() *client.Client {
	t := r.c.t
	t.Helper()
	cfg := client.Config{Dial: r.dial}
	cfg.Logger = slog.New(slog.NewTextHandler(r, &slog.HandlerOptions{Level: slog.LevelDebug}))
	for _, n := range r.c.nodes {
		cfg.Nodes = append(cfg.Nodes, n.addr.Native)
	}
	cl, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cl.Close(); err != nil {
			t.Error(err)
		}
	})
	return cl
}

func (r *killRecorder) add(event clientEvent) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.mu.events) < maxEvents {
		event.at = time.Now()
		r.mu.events = append(r.mu.events, event)
	}
}

// Write takes a line of the client's log.
func (r *killRecorder) Write(line []byte) (int, error) {
	_, message, _ := strings.Cut(string(line), "msg=")
	r.add(clientEvent{text: strings.TrimSpace(message)})
	return len(line), nil
}

func (r *killRecorder) dial(ctx context.Context, addr string) (net.Conn, error) {
	r.add(clientEvent{text: addr + " is dialed"})
	nc, err := client.DialTCP(ctx, addr)
	if err != nil {
		r.add(clientEvent{text: err.Error()})
		return nil, err
	}
	return &recordedConn{Conn: nc, recorder: r, addr: addr}, nil
}

// recordedConn adds the frames of a connection to the timeline.
type recordedConn struct {
	net.Conn
	recorder       *killRecorder
	addr           string
	sent, received []byte // the start of an incomplete frame
}

func (c *recordedConn) Write(b []byte) (int, error) {
	c.sent = c.recordFrames(append(c.sent, b...), false)
	return c.Conn.Write(b)
}

func (c *recordedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received = c.recordFrames(append(c.received, b[:n]...), true)
	if err != nil {
		c.recorder.add(clientEvent{text: c.addr + " ends: " + err.Error()})
	}
	return n, err
}

// recordFrames records the whole frames at the start of stream, and returns the rest.
func (c *recordedConn) recordFrames(stream []byte, isAnswer bool) []byte {
	for len(stream) >= frameHeader {
		end := frameHeader + int(binary.BigEndian.Uint32(stream))
		if len(stream) < end {
			break
		}
		c.recorder.add(clientEvent{text: c.addr, frame: stream[frameHeader:end], isAnswer: isAnswer})
		stream = stream[end:]
	}
	return stream
}

func (e clientEvent) String() string {
	if e.frame == nil {
		return e.text
	}
	var parts []any
	if err := msgpack.Unmarshal(e.frame, &parts); err != nil || len(parts) < 3 {
		return fmt.Sprintf("%s: an unreadable frame, %x", e.text, e.frame)
	}
	body, _ := parts[len(parts)-1].([]any)
	for i, field := range body {
		if batch, isBatch := field.([]byte); isBatch {
			body[i] = fmt.Sprintf("(%d bytes)", len(batch))
		}
	}
	if e.isAnswer {
		return fmt.Sprintf("%s answers #%v: error %v, %v", e.text, parts[0], parts[1], body)
	}
	api, _ := parts[0].(int8)
	return fmt.Sprintf("%s is asked #%v: %v %v", e.text, parts[2], wire.API(api), body)
}

// beginRound forgets what was recorded so far.
func (r *killRecorder) beginRound() {
	for _, n := range r.c.nodes {
		info, err := os.Stat(n.logFile())
		if err != nil {
			r.c.t.Fatal(err)
		}
		r.logSizes[n] = info.Size()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.events = nil
	r.mu.oversleep = 0
	r.mu.fsync = 0
}

// keep writes the evidence of the round to a file that outlasts the test if EDGED_TEST_KEEP is set.
func (r *killRecorder) keep(what string, killed time.Time) {
	t := r.c.t
	r.mu.Lock()
	events := slices.Clone(r.mu.events)
	summary := fmt.Sprintf("%s; the test's longest oversleep was %v, and its longest fsync %v",
		what, r.mu.oversleep.Round(time.Millisecond), r.mu.fsync.Round(time.Millisecond))
	r.mu.Unlock()

	report := bytes.NewBufferString(summary)
	fmt.Fprintf(report, "\n\nThe client, in ms since the kill at %s:\n", killed.Format(time.RFC3339Nano))
	for _, event := range events {
		fmt.Fprintf(report, "%8.1f %v\n", event.at.Sub(killed).Seconds()*1000, event)
	}
	for _, n := range r.c.nodes {
		fmt.Fprintf(report, "\nThe log of %s, node %d at %s:\n", n.name, n.addr.NodeID, n.addr.Native)
		report.WriteString(n.logText()[r.logSizes[n]:])
	}
	path := filepath.Join(scratch(t), "slow-kill")
	if err := os.WriteFile(path, report.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Logf("%s; see %s", summary, path)
}

// percentile99 returns the duration that 99 % of the durations do not exceed.
func percentile99(durations []time.Duration) time.Duration {
	sorted := slices.Sorted(slices.Values(durations))
	return sorted[(len(sorted)*99+99)/100-1]
}
