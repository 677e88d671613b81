package wiring

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"edged/test/kit/testrun"
	"edged/transport/wire"
)

// stream is a follower of a topic.
type stream struct {
	t    *testing.T
	resp *http.Response
	in   *bufio.Reader
}

func followTopic(t *testing.T, n *testNode, path string, header ...string) *stream {
	t.Helper()
	req, err := http.NewRequestWithContext(within(t), "GET", "http://"+n.Addrs().HTTP+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Accept", "text/event-stream")
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = resp.Body.Close() })
	return &stream{t, resp, bufio.NewReaderSize(resp.Body, 1<<20)}
}

// next returns the next record as JSON.
func (s *stream) next() string {
	s.t.Helper()
	for {
		line, err := s.in.ReadString('\n')
		if err != nil {
			s.t.Fatalf("%d, %v", s.resp.StatusCode, err)
		}
		if v, ok := strings.CutPrefix(line, "data: "); ok {
			return v
		}
	}
}

func TestWeb_hundredFollowersCostOneRead(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const followers, records = 100, 10
		n := startCluster(t, 1)[0]
		var all []*stream
		for range followers {
			all = append(all, followTopic(t, n, "/topics/t/records?partition=0&from=latest"))
		}
		reads := func() int64 { return n.ports.wire.Metrics().Requests["fetch"] }
		before := reads()
		for i := range records {
			post(t, n, "/topics/t?partition=0", fmt.Sprint("v", i))
			for _, s := range all {
				if got := s.next(); !strings.Contains(got, fmt.Sprintf(`"value":"v%d"`, i)) {
					t.Fatalf("record %d: %s", i, got)
				}
			}
		}
		if got := reads() - before; got > records+1 { // one more waits for the next record
			t.Errorf("%d reads for %d records and %d followers", got, records, followers)
		}
	})
}

// A client that follows and does not read is disconnected, and the log names it. Another one gets all records meanwhile.
func TestWeb_followerThatDoesNotReadIsEnded(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "takes over 10 s")
	t.Parallel()
	said, log := io.Pipe()
	t.Cleanup(func() { _ = said.Close() })
	n := startNodeWith(t, t.TempDir(), func(c *Config, o *Options) { o.Logger = slog.New(slog.NewTextHandler(log, nil)) }, 1)
	lines := make(chan string, 1)
	go func() {
		in := bufio.NewScanner(said)
		for in.Scan() {
			if strings.Contains(in.Text(), "disconnected") {
				lines <- in.Text()
			}
		}
	}()
	await(t, "a cluster", func() bool { return n.unready() == nil })
	if _, err := n.Broker().CreateTopic(t.Context(), wire.CreateTopicRequest{Name: "t", Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	c, err := dialAt(n.Addrs().HTTP)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.(*net.TCPConn).SetReadBuffer(4 << 10); err != nil {
		t.Fatal(err)
	}
	fmt.Fprint(c, "GET /topics/t/records?format=sse HTTP/1.1\r\nHost: localhost\r\n\r\n")
	if _, err := bufio.NewReaderSize(c, 16).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	other := followTopic(t, n, "/topics/t/records")
	value := strings.Repeat("x", 200<<10)
	began := time.Now()
	for i := range 60 {
		post(t, n, "/topics/t", fmt.Sprint(i, value))
		if got := other.next(); !strings.Contains(got, fmt.Sprintf(`"value":"%dx`, i)) {
			t.Fatalf("record %d: %.200s", i, got)
		}
	}
	t.Logf("the other client had all records after %v", time.Since(began))
	select {
	case line := <-lines:
		if !strings.Contains(line, c.LocalAddr().String()) || !strings.Contains(line, "did not read") {
			t.Error(line)
		}
	case <-within(t).Done():
		t.Error("the client that does not read is still connected")
	}
}

// The newest records are those of all partitions together, and a browser that comes back goes on where it was.
func TestWeb_newestOfAllPartitions(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		for i := range 12 {
			now := time.Now().UnixMilli()
			await(t, "the next millisecond", func() bool { return time.Now().UnixMilli() > now })
			post(t, n, fmt.Sprintf("/topics/t?partition=%d", i%6), fmt.Sprint("v", i))
		}
		r := readRecords(t, n, "/topics/t/records?last=4")
		if len(r.Records) != 4 || r.Records[0].Value != "v8" || r.Records[3].Value != "v11" {
			t.Errorf("%+v", r)
		}
		if more := readRecords(t, n, "/topics/t/records?from="+r.Cursor); len(more.Records) != 0 {
			t.Errorf("behind them: %+v", more)
		}
		post(t, n, "/topics/t", "v12")
		post(t, n, "/topics/t", "v13")
		if got := followTopic(t, n, "/topics/t/records?last=1", "Last-Event-ID", r.Cursor).next(); !strings.Contains(got, "v12") && !strings.Contains(got, "v13") {
			t.Errorf("a browser that comes back gets %s", got)
		}
		s := followTopic(t, n, "/topics/t/records?last=6")
		seen := map[string]bool{}
		for range 6 {
			seen[s.next()] = true
		}
		if len(seen) != 6 {
			t.Errorf("the last six: %v", seen)
		}
	})
}

// Answers 200 only for records that are there.
func TestWeb_keyOfOtherRecordsIsRefused(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		key := []string{"Idempotency-Key", "hall"}
		post(t, n, "/topics/t?partition=1", "21.5", key...)
		for path, body := range map[string]string{"/topics/t?partition=1": "21.6", "/topics/t?partition=1&lines": "21.5\n21.6"} {
			if status, _, said := ask(t, n, "POST", path, body, key...); status != http.StatusUnprocessableEntity || !strings.Contains(said, "used for other records") {
				t.Errorf("%s: %d %s", body, status, said)
			}
		}
		post(t, n, "/topics/t?partition=1", "21.5", key...)
		if r := readRecords(t, n, "/topics/t/records"); len(r.Records) != 1 {
			t.Errorf("%+v", r)
		}
	})
}

// Each limit is named by the answer that it causes.
func TestWeb_limitsAreNamed(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startClusterWith(t, 1, func(c *Config, _ *Options) { c.MemoryLimit = "64MiB" })[0]
		for range 64 {
			followTopic(t, n, "/topics/t/records?partition=0")
		}
		for _, c := range []struct {
			method, path, body string
			status             int
			says               string
		}{
			{"GET", "/topics/t/records?format=sse", "", 503, "64 clients follow"},
			{"GET", "/topics/t/records?wait=1s&from=latest", "", 503, "64 clients follow"},
			{"POST", "/topics/t?lines", strings.Repeat("a\n", 10_001), 400, "over 10000 lines"},
			{"GET", "/topics/t/records?last=5000", "", 400, "1 to 1666 for 6 partitions"},
			{"GET", "/topics/t/records?wait=10m", "", 400, "0 to 5m0s"},
		} {
			if status, _, body := ask(t, n, c.method, c.path, c.body); status != c.status || !strings.Contains(body, c.says) {
				t.Errorf("%s %s: %d %.200s, want %d and %q", c.method, c.path, status, body, c.status, c.says)
			}
		}
		post(t, n, "/topics/t", "writing goes on")
	})
}

func TestWeb_connectionsAreBounded(t *testing.T) {
	t.Parallel()
	n := startClusterWith(t, 1, func(c *Config, _ *Options) { c.MemoryLimit = "64MiB" })[0]
	said := make(chan string, n.memory.Conns+1)
	for range n.memory.Conns + 1 {
		c, err := dialAt(n.Addrs().HTTP)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.Write([]byte("POST /topics/t HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 9\r\n\r\n")); err != nil { // a client without a request makes room
			t.Fatal(err)
		}
		go func() {
			text, _ := io.ReadAll(c) // until the node closes it, or the test
			said <- string(text)
		}()
	}
	if first := <-said; !strings.Contains(first, "HTTP connections are at their limit of 128, of which 128 belong to the clients at 127.0.0.1") {
		t.Errorf("%q", first)
	}
}

// A proxy may serve the node under a name that http-origin has.
func TestWeb_behindAProxy(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startClusterWith(t, 1, func(c *Config, _ *Options) { c.HTTPOrigins = []string{"https://panel.example"} })[0]
		for host, want := range map[string]int{
			"panel.example": 200, "Panel.Example:443": 200, "test": 200, "test.local:7480": 200, "TEST.fritz.box": 421, "test.lan": 200, "test.home.arpa": 200,
			"[::1]:7480": 200, "192.0.2.7": 200, "other.example": 421, "test.evil.example": 421,
		} {
			if status, _, body := ask(t, n, "GET", "/topics", "", "Host", host); status != want || want == 421 && !strings.Contains(body, "to http-origin") {
				t.Errorf("%s: %d %s", host, status, body)
			}
		}
		site := []string{"Sec-Fetch-Site", "cross-site", "Origin"}
		if status, header, _ := ask(t, n, "POST", "/topics/t", "v", append(site, "https://panel.example")...); status != 200 || header.Get("Access-Control-Allow-Origin") != "https://panel.example" {
			t.Errorf("a page that is allowed: %d %v", status, header)
		}
		if status, header, body := ask(t, n, "POST", "/topics/t", "v", append(site, "https://other.example")...); status != 403 || header.Get("Access-Control-Allow-Origin") != "" || !strings.Contains(body, "http-origin") {
			t.Errorf("a page that is not: %d %v %s", status, header, body)
		}
	})
}

func TestWeb_profilesAreForThisMachine(t *testing.T) {
	h := fromLoopback(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for from, want := range map[string]int{"127.0.0.1:9": 200, "[::1]:9": 200, "[::ffff:127.0.0.1]:9": 200, "192.0.2.7:9": 403, "[2001:db8::1]:9": 403, "": 403} {
		r, w := httptest.NewRequest("GET", "/debug/pprof/", nil), httptest.NewRecorder()
		r.RemoteAddr = from
		if h.ServeHTTP(w, r); w.Code != want {
			t.Errorf("%q: %d", from, w.Code)
		}
	}
}
