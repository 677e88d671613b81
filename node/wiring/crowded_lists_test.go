package wiring

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestClients_abandonedSessionsHideNoneThatHasJustLeft(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 3, func(c *Config, _ *Options) { c.MQTTAddr = "127.0.0.1:0" })
		for _, id := range []string{"abandoned1", "abandoned2", "sleeper1", "sleeper2"} {
			storedSession(t, nodes[1], id, lampTopic).leave(t)
			pause(t, 10*time.Second)
		}
		for query, want := range map[string]string{
			"?limit=2": "[sleeper1 sleeper2] of 4", "?limit=2&search=ned1": "[abandoned1] of 1",
		} {
			l := readClients(t, nodes[0], query)
			var ids []string
			for _, s := range l.Sessions {
				ids = append(ids, s.ID)
			}
			expectText(t, query, fmt.Sprint(ids, " of ", l.Away), want)
		}
	})
}

func TestDevices_areSearchedOverHTTP(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n, _ := startFreezer(t)
		owner := basicAuth("ann", "secret")
		expectAnswer(t, n.testNode, "GET /devices?search=ICE", "", http.StatusOK, `"id":"freezer"`, owner...)
		expectAnswer(t, n.testNode, "GET /devices?search=oven", "", http.StatusOK, `"devices":[]`, owner...)
		tooLong := "GET /devices?search=" + strings.Repeat("a", 1025)
		expectAnswer(t, n.testNode, tooLong, "", http.StatusBadRequest, "at most 1024", owner...)
		if _, _, body := n.get("tenant:secret", "/devices?search=LWT"); !strings.Contains(body, `"devices":[]`) {
			t.Errorf("a topic that the tenant may not read finds %s", body)
		}
	})
}
