package embed

import (
	"errors"
	"io"
	"net/http"
	"regexp"
	"testing"

	"edged/node"
)

func TestMetrics_haveTheLimitsThatAlertsCompareWith(t *testing.T) {
	t.Parallel()
	e := start(t, node.EmbedOptions{Configure: func(c *node.Config) { c.ScrubEvery = "2h" }})
	connectMQTT(t, e.MQTT)
	res, err := http.Get("http://" + e.HTTP + "/metrics")
	must(t, err)
	text, err := io.ReadAll(res.Body)
	must(t, errors.Join(err, res.Body.Close()))
	for _, want := range []string{`edged_scrub_period_seconds 7200`, `edged_mqtt_state_used_ratio (0\.000\d+|[\d.]+e-\d+)`} {
		if !regexp.MustCompile(`(?m)^` + want + `$`).Match(text) {
			t.Errorf("no line is %s", want)
		}
	}
}
