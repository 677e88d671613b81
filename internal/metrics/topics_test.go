package metrics

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

type fixedFigures struct {
	bytes map[string]int64
	lags  []Lag
}

func (f fixedFigures) TopicBytes() map[string]int64 { return f.bytes }

func (f fixedFigures) Lags(limit int) ([]Lag, int) {
	return f.lags[:min(limit, len(f.lags))], max(len(f.lags)-limit, 0)
}

func scrape(t *testing.T, f fixedFigures, want ...string) string {
	t.Helper()
	return scrapeCollector(t, topicCollector{f}, want...)
}

// scrapeCollector returns the text of a scrape, which must have the wanted lines.
func scrapeCollector(t *testing.T, c prometheus.Collector, want ...string) string {
	t.Helper()
	m := &Metrics{Registry: prometheus.NewRegistry()}
	m.Registry.MustRegister(c)
	w := httptest.NewRecorder()
	handler := promhttp.HandlerFor(m.Registry, promhttp.HandlerOpts{})
	handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), "GET", "/metrics", nil))
	for _, line := range want {
		if !strings.Contains(w.Body.String(), "\n"+line+"\n") {
			t.Errorf("no line %s in\n%.2000s", line, w.Body)
		}
	}
	return w.Body.String()
}

func TestTopics_boundKeepsTheLargestAndCountsTheRest(t *testing.T) {
	f := fixedFigures{bytes: map[string]int64{}}
	for i := range maxTopicSeries + 3 {
		f.bytes[fmt.Sprint("t", i)] = int64(i)
	}
	for i := range maxLagSeries + 2 {
		f.lags = append(f.lags, Lag{fmt.Sprint("g", i), "t", 1})
	}
	text := scrape(t, f, `edged_topic_bytes{topic="t3"} 3`, `edged_omitted_series{metric="edged_topic_bytes"} 3`,
		`edged_omitted_series{metric="edged_consumer_group_lag_records"} 2`)
	topics, lags := strings.Count(text, "\nedged_topic_bytes{"), strings.Count(text, "\nedged_consumer_group_lag_records{")
	if topics != maxTopicSeries || lags != maxLagSeries || strings.Contains(text, `topic="t2"`) {
		t.Errorf("%d topics and %d lags, or one of the smallest topics", topics, lags)
	}
}

func TestTopics_everyGroupNameIsALabelOfItsOwn(t *testing.T) {
	f := fixedFigures{lags: []Lag{{"a\xff", "t", 1}, {"a\xfe", "t", 2}, {`"a\xff"`, "t", 3}, {"a\n\x1b", "t", 4}, {"Kühlhaus 1", "t", 5}}}
	text := scrape(t, f, `edged_consumer_group_lag_records{group="\"a\\xff\"",topic="t"} 1`,
		`edged_consumer_group_lag_records{group="Kühlhaus 1",topic="t"} 5`)
	if strings.Count(text, "\nedged_consumer_group_lag_records{") != len(f.lags) || strings.Contains(text, "\x1b") {
		t.Error(text)
	}
}
