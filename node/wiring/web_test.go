package wiring

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"edged/transport/wire"
)

type readBack struct {
	Records []struct {
		Partition int32
		Offset    int64
		Key       any
		Value     any
	}
	Cursor string
}

func readRecords(t *testing.T, n *testNode, path string) (r readBack) {
	t.Helper()
	status, _, body := ask(t, n, "GET", path, "")
	if err := json.Unmarshal([]byte(body), &r); err != nil || status != 200 {
		t.Fatalf("%s: %d %s %v", path, status, body, err)
	}
	return r
}

// Any node takes records for any partition, and gives them back from any other.
func TestWeb_writeAndReadAnywhere(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		for p := range 6 {
			status, _, body := ask(t, nodes[p%3], "POST", fmt.Sprintf("/topics/t?partition=%d&key=k", p), fmt.Sprint("v", p))
			if status != 200 || !strings.Contains(body, fmt.Sprintf(`"partition":%d,"offset":0`, p)) {
				t.Errorf("partition %d: %d %s", p, status, body)
			}
		}
		for i, n := range nodes {
			r := readRecords(t, n, "/topics/t/records")
			if len(r.Records) != 6 || r.Records[0].Key != "k" {
				t.Errorf("node %d: %+v", i, r)
			}
			if more := readRecords(t, nodes[(i+1)%3], "/topics/t/records?from="+r.Cursor); len(more.Records) != 0 {
				t.Errorf("a cursor of another node: %+v", more)
			}
		}
		status, _, body := ask(t, nodes[0], "POST", "/topics/t?lines&partition=2", "a\nb\n\nc\n")
		if status != 200 || !strings.Contains(body, `"offset":3`) {
			t.Errorf("lines: %d %s", status, body)
		}
		if r := readRecords(t, nodes[1], "/topics/t/records?partition=2&last=2"); len(r.Records) != 2 || r.Records[1].Value != "c" {
			t.Errorf("the last two: %+v", r)
		}
		status, _, body = ask(t, nodes[0], "POST", "/topics/t", `{"records":[{"key":"YQ==","value":"/w==","partition":5}]}`, "Content-Type", "application/vnd.kafka.binary.v2+json")
		if status != 200 || !strings.Contains(body, `"offsets":[{"partition":5,"offset":1}]`) {
			t.Errorf("binary envelope: %d %s", status, body)
		}
		if r := readRecords(t, nodes[2], "/topics/t/records?partition=5&last=1"); fmt.Sprint(r.Records[0].Value) != "map[base64:/w==]" || r.Records[0].Key != "a" {
			t.Errorf("binary record: %+v", r)
		}
	})
}

// A repetition with the same Idempotency-Key is written once, also by another node.
func TestWeb_repetitionIsWrittenOnce(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		var first string
		for i := range 6 {
			status, _, body := ask(t, nodes[i%3], "POST", "/topics/t?lines", "one\ntwo", "Idempotency-Key", "2026-12-21/7")
			if i == 0 {
				first = body
			}
			if status != 200 || body != first {
				t.Errorf("time %d: %d %s, the first time %s", i, status, body, first)
			}
		}
		if r := readRecords(t, nodes[0], "/topics/t/records"); len(r.Records) != 2 {
			t.Errorf("%d records are there", len(r.Records))
		}
	})
}

// A follower gets what is there and what comes, and goes on at another node where it stopped.
func TestWeb_followAndGoOnElsewhere(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		write := func(from, to int) {
			for i := from; i < to; i++ {
				if status, _, body := ask(t, nodes[i%3], "POST", "/topics/t?partition=1", fmt.Sprint(i)); status != 200 {
					t.Error(body)
				}
			}
		}
		write(0, 10)
		next, id := 0, ""
		read := func(n *testNode, until int) {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			req, _ := http.NewRequestWithContext(ctx, "GET", "http://"+n.Addrs().HTTP+"/topics/t/records?from=earliest", nil)
			req.Header.Set("Accept", "text/event-stream")
			if id != "" {
				req.Header.Set("Last-Event-ID", id)
			}
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = resp.Body.Close() }()
			lines := bufio.NewScanner(resp.Body)
			for next < until && lines.Scan() {
				if v, ok := strings.CutPrefix(lines.Text(), "id: "); ok {
					id = v
				}
				if v, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
					if !strings.Contains(v, fmt.Sprintf(`"value":"%d"`, next)) {
						t.Fatalf("record %d should follow, not %s", next, v)
					}
					if next++; next == 10 {
						go write(10, 20)
					}
				}
			}
			if next < until {
				t.Fatalf("the stream ended after %d records: %v", next, lines.Err())
			}
		}
		read(nodes[0], 15)
		read(nodes[1], 20)
		waited := make(chan readBack)
		go func() { waited <- readRecords(t, nodes[2], "/topics/t/records?wait=20s&from="+id) }()
		write(20, 21)
		if r := <-waited; len(r.Records) != 1 || r.Records[0].Value != "20" {
			t.Errorf("a request that waits: %+v", r)
		}
	})
}

// A group without a session: read, acknowledge, read on, from any node.
func TestWeb_groupGoesOnWhereItAcknowledged(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		if status, _, body := ask(t, nodes[0], "POST", "/topics/t?lines&partition=0", "a\nb\nc\nd"); status != 200 {
			t.Fatal(body)
		}
		path := "/topics/t/records?group=display&count=2"
		first := readRecords(t, nodes[0], path)
		if again := readRecords(t, nodes[1], path); len(again.Records) != 2 || again.Records[0].Value != "a" {
			t.Errorf("without an acknowledgement: %+v", again)
		}
		if next := readRecords(t, nodes[2], path+"&ack="+first.Cursor); len(next.Records) != 2 || next.Records[0].Value != "c" {
			t.Errorf("after it: %+v", next)
		}
	})
}

// Answers name what is wrong and what to do; strangers and other sites stay out.
func TestWeb_refuses(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		for _, c := range []struct {
			method, path, body string
			header             []string
			status             int
			says               string
		}{
			{"POST", "/topics/nope", "v", nil, 404, "edgectl topic create nope"},
			{"GET", "/topics/nope/records", "", nil, 404, "edgectl topic create nope"},
			{"POST", "/topics/t?partition=9", "v", nil, 404, "partitions 0 to 5"},
			{"POST", "/topics/t?partition=x", "v", nil, 400, "a number from 0 on"},
			{"POST", "/topics/t", strings.Repeat("x", 5<<20), nil, 413, "at most 4194304"},
			{"POST", "/topics/t", strings.Repeat("x", 2<<20), nil, 413, "max.message.bytes"},
			{"POST", "/topics/t", "{", []string{"Content-Type", "application/vnd.kafka.json.v2+json"}, 400, "not JSON"},
			{"POST", "/topics/t", "{}", []string{"Content-Type", "application/vnd.kafka.avro.v2+json"}, 400, "not known here"},
			{"GET", "/topics/t/records?from=soon", "", nil, 400, "or a cursor"},
			{"GET", "/topics/t/records?wait=1y", "", nil, 400, "a time such as 30s"},
			{"GET", "/topics/t/records?count=0", "", nil, 400, "1 to 10000"},
			{"GET", "/topics/t/records?format=xml", "", nil, 400, "json, lines, text or sse"},
			{"GET", "/api/cluster", "", []string{"Host", "evil.example"}, 421, "not known as"},
			{"POST", "/topics/t", "v", []string{"Origin", "https://evil.example", "Sec-Fetch-Site", "cross-site"},
				403, "http-origin"},
		} {
			status, _, body := ask(t, n, c.method, c.path, c.body, c.header...)
			if status != c.status || !strings.Contains(body, c.says) {
				t.Errorf("%s %s: %d %.200s, want %d and %q", c.method, c.path, status, body, c.status, c.says)
			}
		}
		if r := readRecords(t, n, "/topics/t/records"); len(r.Records) != 0 {
			t.Errorf("something was written: %+v", r)
		}
		status, header, body := ask(t, n, "GET", "/", "")
		if status != 200 || !strings.Contains(header.Get("Content-Security-Policy"), "default-src 'none'") || len(body) > 30_000 {
			t.Errorf("the page: %d, %d bytes, %v", status, len(body), header)
		}
		if _, _, body := ask(t, n, "GET", "/api/cluster", ""); !strings.Contains(body, `"sentence":"All is well: 1 node, 1 topic."`) {
			t.Errorf("%s", body)
		}
	})
}

// The examples of docs/reference/http.md work as they stand there.
func TestWeb_examples(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("curl is not installed")
	}
	text, err := os.ReadFile("../../docs/reference/http.md")
	if err != nil {
		t.Fatal(err)
	}
	n := startCluster(t, 1)[0]
	if _, err := n.Broker().CreateTopic(t.Context(), wire.CreateTopicRequest{Name: "readings", Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	examples := regexp.MustCompile("(?s)```\n(.*?)```").FindAllStringSubmatch(string(text), -1)
	if len(examples) < 5 {
		t.Fatalf("%d examples were found", len(examples))
	}
	for _, e := range examples {
		script := strings.ReplaceAll(strings.ReplaceAll(e[1], "localhost:7480", n.Addrs().HTTP), "curl ", "curl -sS --fail-with-body ")
		if out, err := exec.CommandContext(within(t), "sh", "-ec", script).CombinedOutput(); err != nil {
			t.Errorf("%s%s%v", e[1], out, err)
		}
	}
	if r := readRecords(t, n, "/topics/readings/records"); len(r.Records) != 4 {
		t.Errorf("%+v", r)
	}
}
