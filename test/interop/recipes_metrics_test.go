//go:build linux

package interop

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func (r *recipeRun) shipped(name string) (path, text string) {
	path, err := filepath.Abs(filepath.Join("../../deploy", name))
	if err != nil {
		r.t.Fatal(err)
	}
	content, err := os.ReadFile(path)
	if err != nil {
		r.t.Fatal(err)
	}
	return path, string(content)
}

// versionOf returns the word after "version" in what a program prints for --version.
func versionOf(t *testing.T, program string) string {
	out, err := exec.Command(program, "--version").CombinedOutput()
	if err != nil {
		t.Fatalf("%s --version: %v\n%s", program, err, out)
	}
	_, version, _ := strings.Cut(string(out), "version ")
	return strings.Fields(version + " ?")[0]
}

func withPrometheus(t *testing.T, j *testedClient) {
	if _, err := exec.LookPath("prometheus"); err != nil {
		apt(t, "prometheus")
	}
	j.version = versionOf(t, "prometheus")
}

// startPrometheus returns its URL once it has scraped the node.
func (r *recipeRun) startPrometheus() string {
	rules, _ := r.shipped("prometheus/edged.rules.yml")
	const faster = "global: {scrape_interval: 2s, evaluation_interval: 2s}\n"
	settings := r.file("prometheus.yml", faster+r.block("yaml", "/usr/share/edged/edged.rules.yml", rules))
	addr := freePort(r.t, "127.0.0.1")
	serve(r.t, filepath.Dir(settings), nil, "prometheus", "--config.file", settings,
		"--storage.tsdb.path", "data", "--web.listen-address", addr)
	r.awaitSeries("http://"+addr, `edged_ready{job="edged"} == 1`)
	return "http://" + addr
}

func (r *recipeRun) awaitSeries(prometheus, query string) {
	r.t.Helper()
	r.await(query, func() error {
		var answer struct{ Data struct{ Result []any } }
		err := callJSON(http.MethodGet, prometheus+"/api/v1/query?query="+url.QueryEscape(query), nil, &answer)
		if err == nil && len(answer.Data.Result) == 0 {
			return errors.New("no series")
		}
		return err
	})
}

// absentAtFirst matches the metrics that need an error of a Kafka client, a finding, a consumer group or a bridge.
var absentAtFirst = regexp.MustCompile(`edged_(kafka_errors_total|findings|consumer_group_lag_records|bridge_)`)

func playPrometheus(r *recipeRun) string {
	prometheus := r.startPrometheus()
	_, rules := r.shipped("prometheus/edged.rules.yml")
	alerts := strings.Count(rules, "- alert:")
	r.await("all rules are evaluated", func() error {
		var answer json.RawMessage
		err := callJSON(http.MethodGet, prometheus+"/api/v1/rules?type=alert", nil, &answer)
		if healthy := strings.Count(string(answer), `"health":"ok"`); err == nil && healthy != alerts {
			return fmt.Errorf("%d of %d are: %s", healthy, alerts, answer)
		}
		return err
	})

	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	_, text := r.shipped("grafana/edged.json")
	if err := json.Unmarshal([]byte(text), &dashboard); err != nil {
		r.t.Fatal(err)
	}
	queries := 0
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			query := strings.ReplaceAll(target.Expr, "$job", "edged")
			if absentAtFirst.MatchString(query) {
				query += " or vector(0)"
			}
			r.awaitSeries(prometheus, query)
			queries++
		}
	}
	if queries == 0 {
		r.t.Error("the dashboard has no queries")
	}

	r.n.kill()
	r.awaitSeries(prometheus, `ALERTS{alertname="EdgedDown"}`)
	r.start()
	r.awaitSeries(prometheus, `edged_ready == 1 unless on() ALERTS{alertname="EdgedDown"}`)
	return fmt.Sprintf("%d alerts load, the dashboard's %d queries run, EdgedDown is pending while the node is dead", alerts, queries)
}

func withGrafana(t *testing.T, j *testedClient) {
	if _, err := exec.LookPath("grafana"); err != nil {
		t.Skip("needs grafana on the PATH, which Debian does not have")
	}
	withPrometheus(t, j)
	j.version = versionOf(t, "grafana")
}

func playGrafana(r *recipeRun) string {
	prometheus, addr, dir := r.startPrometheus(), freePort(r.t, "127.0.0.1"), r.t.TempDir()
	serve(r.t, dir, []string{
		"GF_SERVER_HTTP_ADDR=127.0.0.1", "GF_SERVER_HTTP_PORT=" + portOf(addr), "GF_SECURITY_ADMIN_PASSWORD=" + recipePassword,
		"GF_PATHS_DATA=" + dir, "GF_PATHS_LOGS=" + dir, "GF_PATHS_PLUGINS=" + dir, "GF_PLUGINS_PREINSTALL_DISABLED=true",
		"GF_PLUGINS_PUBLIC_KEY_RETRIEVAL_DISABLED=true", "GF_ANALYTICS_REPORTING_ENABLED=false",
		"GF_ANALYTICS_CHECK_FOR_UPDATES=false", "GF_ANALYTICS_CHECK_FOR_PLUGIN_UPDATES=false",
	}, "grafana", "server", "--homepath", cmp.Or(os.Getenv("GF_PATHS_HOME"), "/usr/share/grafana"))
	api := "http://admin:" + recipePassword + "@" + addr + "/api"
	source := fmt.Sprintf(`{"name":"Prometheus","uid":"source","type":"prometheus","access":"proxy","url":%q}`, prometheus)
	r.await("the data source is added", func() error { return callJSON(http.MethodPost, api+"/datasources", []byte(source), nil) })
	_, dashboard := r.shipped("grafana/edged.json")
	r.await("the dashboard is imported", func() error {
		return callJSON(http.MethodPost, api+"/dashboards/import", []byte(`{"overwrite":true,"inputs":[],"dashboard":`+dashboard+`}`), nil)
	})
	r.awaitSeries(api+"/datasources/proxy/uid/source", `edged_ready{job="edged"} == 1`)
	return "imports the dashboard, and gets the node's metrics from Prometheus"
}
