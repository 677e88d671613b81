package edgectl

import (
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"edged/node/wiring"
	"edged/test/kit/testrun"

	"github.com/rogpeppe/go-internal/testscript"
)

func TestConsume_showsTheTrueTimeOnceTheClockIsSet(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "it waits for a node in real time")
	t.Parallel()
	var isSet atomic.Bool
	booted := time.Now()
	r := &realNode{options: wiring.Options{
		ClockSynced: func() (bool, string) { return isSet.Load(), "for a test" },
		Wall: func() time.Time {
			if isSet.Load() {
				return time.Now()
			}
			return time.Unix(10, 0).Add(time.Since(booted))
		},
	}}
	web := http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	awaitInLastHour := func(ts *testscript.TestScript, want string) {
		for began := time.Now(); time.Since(began) < web.Timeout; time.Sleep(50 * time.Millisecond) {
			resp, err := web.Get("http://" + r.addrs.HTTP + "/topics/readings/records?from=-1h")
			ts.Check(err)
			body, err := io.ReadAll(resp.Body)
			ts.Check(err)
			ts.Check(resp.Body.Close())
			if strings.Contains(string(body), want) {
				return
			}
		}
		ts.Fatalf("the last hour never has %s", want)
	}
	testscript.Run(t, testscript.Params{
		Dir: "testdata/clock",
		Setup: func(e *testscript.Env) error {
			r.dir = filepath.Join(e.WorkDir, "data")
			e.Defer(func() {
				if err := r.stop(); err != nil {
					t.Error(err)
				}
			})
			e.Setenv("GORACE", "atexit_sleep_ms=0")
			addr, err := r.start()
			e.Setenv("EDGECTL_NODES", addr)
			return err
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"post": func(ts *testscript.TestScript, _ bool, _ []string) {
				url := "http://" + r.addrs.HTTP + "/topics/readings?key=meter"
				resp, err := web.Post(url, "text/plain", strings.NewReader("21.5"))
				ts.Check(err)
				ts.Check(resp.Body.Close())
				awaitInLastHour(ts, `"uncertain"`)
			},
			"set-clock": func(ts *testscript.TestScript, _ bool, _ []string) {
				isSet.Store(true)
				awaitInLastHour(ts, `"21.5"`)
			},
		},
	})
}
