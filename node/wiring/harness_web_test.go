package wiring

import (
	"encoding/base64"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

func awaitBody(t *testing.T, n *testNode, path, want string, header ...string) {
	t.Helper()
	await(t, want+" in "+path, func() bool {
		time.Sleep(time.Second / 2)
		_, _, body := ask(t, n, "GET", path, "", header...)
		return strings.Contains(body, want)
	})
}

func post(t *testing.T, n *testNode, path, body string, header ...string) {
	t.Helper()
	if status, _, said := ask(t, n, "POST", path, body, header...); status != http.StatusOK {
		t.Fatalf("%d %s", status, said)
	}
}

func basicAuth(user, password string) []string {
	return []string{"Authorization", "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))}
}

// ask sends a request to a node's HTTP port and returns status, header and body.
func ask(t *testing.T, n *testNode, method, path, body string, header ...string) (int, http.Header, string) {
	t.Helper() // it is called from other goroutines too, so it does not end the test
	req, err := http.NewRequestWithContext(within(t), method, "http://"+n.Addrs().HTTP+path, strings.NewReader(body))
	if err != nil {
		t.Error(err)
		return 0, nil, ""
	}
	for i := 0; i < len(header); i += 2 {
		if header[i] == "Host" {
			req.Host = header[i+1]
		}
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Error(err)
		return 0, nil, ""
	}
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Error(err)
		return 0, nil, ""
	}
	return resp.StatusCode, resp.Header, string(b)
}
