package node

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"edged/transport/mqtt"
)

func TestKnown_aNodeThatCannotFormTellsItsClientsToTryAgain(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startNodeWith(t, t.TempDir(), withUsers(writeSecret(t, "s")), 3)
		get := func(accept string) (*http.Response, error) {
			request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.Addrs().HTTP, nil)
			noErrors(t, err)
			request.Header.Set("Accept", accept)
			request.Close = true
			return http.DefaultClient.Do(request)
		}
		for accept, retryHeader := range map[string]string{"text/html": "Refresh", "*/*": "Retry-After"} {
			response, err := get(accept)
			noErrors(t, err)
			text, err := io.ReadAll(response.Body)
			noErrors(t, err, response.Body.Close())
			isRetried := response.StatusCode == http.StatusServiceUnavailable && response.Header.Get(retryHeader) != ""
			if !isRetried || !strings.Contains(string(text), "1 of the 3 expected nodes") {
				t.Errorf("%s gets %s, %v: %s", accept, response.Status, response.Header, text)
			}
		}
		if response, err := get("text/event-stream"); err == nil {
			t.Errorf("a stream gets %s, after which a browser gives up", response.Status)
			noErrors(t, response.Body.Close())
		}
		if code := dialDevice(t, n, "", false).code; code != byte(mqtt.Unavailable) {
			t.Errorf("MQTT answers %#x", code)
		}
	})
}
