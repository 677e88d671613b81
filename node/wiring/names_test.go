package wiring

import (
	"bufio"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/internal/admin"
	"edged/internal/finding/subject"
	"edged/internal/loss"
	"edged/internal/progress"
	"edged/internal/rights"
	"edged/node/devices"
	"edged/node/mqtt/route"
	"edged/node/repair/stranded"
	"edged/node/retention/keeprule"
	"edged/record"
	"edged/storage"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

// allMetrics returns the metrics as an admin gets them.
func (n *Node) allMetrics() *prometheus.Registry {
	return n.metrics.RegistryFor(admin.NewReader(nil, rights.Who{By: rights.Node}, n.mqtt.isLog))
}

// connectAs signs in by MQTT.
func (n ruled) connectAs(user, id string) *sensor {
	n.t.Helper()
	nc, err := dialAt(n.mqtt.listeners[0].ln.Addr().String())
	n.must(err)
	n.t.Cleanup(func() { _ = nc.Close() })
	body := "\x00\x04MQTT\x04\xc2\x00\x00" + mqttText(id) + mqttText(user) + mqttText("secret")
	_, err = nc.Write(append([]byte{0x10, byte(len(body))}, body...))
	n.must(err)
	s := &sensor{nc: nc, r: bufio.NewReader(nc), qos: 1}
	n.must(errorOf(s.answer(mqtt.CONNACK)))
	return s
}

// startFlats returns a node on which flat1 and hush each have a thermometer and a dead pump. The log topic doors holds
// the door of each.
func startFlats(t *testing.T) ruled {
	n := startRuled(t, func(c *Config, _ *Options) { c.MQTTMap = []string{"+/door=doors"} })
	s := n.connectAs("ann", "gateway")
	for _, flat := range []string{"flat1", "hush"} {
		n.must(s.publish(flat+"/temp", `{"celsius":21}`, 1, false))
		n.must(s.publish(flat+"/door", `{"open":1}`, 1, false))
		n.must(s.publish(flat+"/pump/status", "offline", 1, false))
		n.must(s.goOfflineAgain(flat + "/pump"))
	}
	time.Sleep(offlineTimeout)
	awaitBody(t, n.testNode, "/api/cluster", "2 devices are dead", basicAuth("ann", "secret")...)
	return n
}

// historyAnswers returns what a user gets of the stored messages, by route.
func (n ruled) historyAnswers(user string) map[string]string {
	all := map[string]string{}
	for _, path := range []string{
		"/devices", "/topics/mqtt/keys", "/topics/doors/keys", "/topics/mqtt/records?from=earliest",
		"/topics/mqtt/records?last=9", "/topics/doors/records?from=-1h&format=csv",
		"/topics/mqtt/api/suggest?type=metrics", "/topics/mqtt/api/search/lookup?m=%23",
	} {
		_, header, body := n.get(user+":secret", path)
		all[path] = fmt.Sprint(header, body)
	}
	const queries = `"queries":[{"metric":"+/temp","aggregator":"avg"}]`
	query := fmt.Sprintf(`{"start":%d,%s}`, time.Now().Add(-time.Hour).UnixMilli(), queries)
	_, _, all["Grafana"] = ask(n.t, n.testNode, "POST", "/topics/mqtt/api/query", query, basicAuth(user, "secret")...)
	a := n.native(user).Admin()
	keys, err := a.Keys(within(n.t), wire.KeysRequest{Topic: "doors"})
	all["native keys"] = fmt.Sprint(err)
	for _, v := range keys.Keys {
		all["native keys"] += string(v.Key)
	}
	all["native devices"] = fmt.Sprint(devices.List.Call(within(n.t), a, devices.Request{}))
	return all
}

func TestHistory_showsJustTheTopicsOfItsUser(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startFlats(t)
		n.user("flat1", "allow read mqtt %u/#")
		if _, _, body := n.get("flat1:secret", "/topics/mqtt/keys"); !strings.Contains(body, "read history:") {
			t.Errorf("the refusal is %s", body)
		}
		n.must(n.rule("*", "allow read history *"))
		n.user("wide", "allow read mqtt #", "deny read mqtt hush/#")
		for _, user := range []string{"flat1", "wide", "ann"} {
			for route, answer := range n.historyAnswers(user) {
				if !strings.Contains(answer, "flat1") || strings.Contains(answer, "hush") != (user == "ann") {
					t.Errorf("%s gets by %s: %s", user, route, answer)
				}
			}
		}
		for path, want := range map[string]int{
			"/topics/mqtt/series?key=flat1/temp": http.StatusOK,
			"/topics/mqtt/series?key=hush/temp":  http.StatusForbidden,
			"/topics/mqtt/series?key=absent":     http.StatusForbidden,
			"/topics/mqtt/records?group=g":       http.StatusForbidden,
			"/topics/readings/keys":              http.StatusNotFound,
			"/api/cluster":                       http.StatusForbidden,
		} {
			if status, _, body := n.get("flat1:secret", path); status != want {
				t.Errorf("%s: %d %s", path, status, body)
			}
		}
		if _, _, body := n.get("flat1:secret", "/topics"); body != `["doors","mqtt"]`+"\n" {
			t.Errorf("the page gets the topics %s", body)
		}
		_, err := n.native("flat1").Fetch(within(t), record.TopicPartition{Topic: "mqtt"}, 0, 1<<20, 0)
		refusedWith(t, "a fetch", err, "cannot skip")
	})
}

func TestHistory_alarmsOnlyForTheDevicesOfItsUser(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startFlats(t)
		n.user("flat1", "allow read mqtt flat1/#", "allow read history *")
		s := n.connectAs("flat1", "panel")
		n.must(errorOf(s.nc.Write([]byte("\x82\x0b\x00\x02" + mqttText("$SYS/#") + "\x00"))))
		got, err := s.answer(mqtt.PUBLISH)
		if want := alarmFor("flat1/pump"); !strings.HasSuffix(string(got), want) {
			t.Errorf("the alarm is %q, %v", got, err)
		}
		n.must(n.connectAs("ann", "other").publish("hush/pump/status", "online", 1, false))
		awaitBody(t, n.testNode, "/api/cluster", "1 device is dead", basicAuth("ann", "secret")...)
		if got, err := s.answer(mqtt.PUBLISH); err == nil {
			t.Errorf("the user also gets %q", got)
		}
	})
}

// plantSecret brings the name hush into events, findings, losses, rules and labels.
func (n ruled) plantSecret() {
	t := n.t
	n.must(errorOf(n.Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: "hush-log", Partitions: 1})))
	n.write("hush-log")
	tooMany := wire.AlterTopicRequest{Name: "hush-log", Set: map[string]string{"replication": "3"}}
	_ = n.Broker().AlterTopic(within(t), tooMany) // A node may refuse more replicas than nodes.
	rule := wire.Rule{User: "hush-user", Access: wire.Allow, Operation: "write", Kind: "topic", Name: "hush-log"}
	n.user("hush-user")
	n.must(n.native("ann").Admin().ChangeRules(within(t), nil, []wire.Rule{rule}))
	n.must(n.connectAs("hush-user", "hush-client").publish("hush/forbidden", "1", 1, false))
	n.get("guesser:wrong", "/topics")
	n.get("hush-user:secret", "/topics/hush-log/keys")
	n.progress.Losses().Report(loss.Loss{Kind: loss.Session, Reader: "hush-client", Topic: "mqtt", Count: 1})
	n.progress.Losses().Report(loss.Loss{Kind: loss.Group, Reader: "app", Topic: "hush-log", Count: 1})
	n.progress.Losses().Report(loss.Loss{Kind: loss.Group, Reader: "hush-group", Topic: "mqtt", Count: 1})
	n.must(n.rule("hush-user", "allow read group hush-group"))
	committed := map[record.TopicPartition]record.Offset{{Topic: "mqtt"}: 1}
	n.must(n.native("ann").Admin().CommitGroup(within(t), "hush-group", committed))
	_ = n.progress.Assert(progress.Upstream, "bridge b", errors.New("hush/temp is parked"))
	n.warnEvent("disk", "hush-log/0 is repaired")
	n.board.Events.AddAbout("clock", "an older release has stored hush/temp", nil)
	await(t, "the retention of the new topic", func() bool {
		time.Sleep(2 * time.Second) // The page's report is cached for a second.
		lines, _ := n.retention.Explain(within(t), struct{}{})
		return strings.Contains(fmt.Sprint(lines), "hush")
	})
}

// clusterAnswers returns what a user gets about the cluster, by route.
func (n ruled) clusterAnswers(user string) map[string]string {
	t, a := n.t, n.native(user).Admin()
	all := map[string]string{
		"events":   fmt.Sprint(a.Events(within(t), wire.EventsRequest{Node: record.NoNode})),
		"node":     fmt.Sprint(a.DescribeNode(within(t), record.NoNode)),
		"metadata": fmt.Sprint(a.Metadata(within(t), nil)),
		"leaders":  fmt.Sprint(a.LeaderHistory(within(t), wire.LeaderHistoryRequest{})),
		"reaches":  fmt.Sprint(keeprule.Lines(within(t), a)),
		"losses":   fmt.Sprintf("%#v", resultOf(loss.List.Call(within(t), a, struct{}{}))),
		"dead":     fmt.Sprint(devices.List.Call(within(t), a, devices.Request{Reported: true})),
		"stranded": fmt.Sprint(stranded.Ask.Call(within(t), a, struct{}{})),
		"route":    fmt.Sprint(route.Lookup.Call(within(t), a, "#")),
	}
	for _, path := range []string{
		"/api/cluster", "/api/leaders", "/api/topics/mqtt", "/api/topics/mqtt/records",
		"/metrics", "/topics", "/devices",
	} {
		_, _, all[path] = n.get(user+":secret", path)
	}
	acls := kmsg.NewPtrDescribeACLsRequest()
	acls.ResourceType = kmsg.ACLResourceTypeAny
	acls.ResourcePatternType = kmsg.ACLResourcePatternTypeAny
	acls.Operation = kmsg.ACLOperationAny
	acls.PermissionType = kmsg.ACLPermissionTypeAny
	rules, err := acls.RequestWith(within(t), n.kafka(user))
	n.must(err)
	for _, r := range rules.Resources {
		all["ACLs"] += r.ResourceName
		if r.ResourceType > kmsg.ACLResourceTypeUser {
			t.Errorf("Kafka gets a rule of kind %d", r.ResourceType)
		}
	}
	return all
}

func resultOf[T any](result T, _ error) T { return result }

func TestNames_reachOnlyTheirReaders(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		n := startFlats(t)
		const monitor = "allow describe cluster kafka-cluster"
		n.user("monitor", monitor)
		n.user("tenant", monitor, "allow read mqtt flat1/#", "allow read history *")
		n.user("denied", monitor, "allow read topic *", "deny read mqtt hush/#", "deny all topic hush-log")
		n.user("reader", monitor, "allow read topic *")
		n.user("prometheus", monitor, "allow describe topic *")
		n.plantSecret()
		if _, _, body := n.get("prometheus:secret", "/metrics"); !strings.Contains(body, `group="hush-group"`) {
			t.Error("a user who sees all log topics misses the name of a group")
		}
		for _, user := range []string{"monitor", "tenant", "denied"} {
			answers := n.clusterAnswers(user)
			for route, answer := range answers {
				if at := strings.Index(answer, "hush"); at >= 0 {
					t.Errorf("%s gets by %s: %.200s", user, route, answer[max(at-100, 0):])
				}
			}
			for route, want := range map[string]string{
				"/api/cluster": `"code":"stalled"`, "node": "a task is stalled", "/metrics": `topic="(hidden)"`,
				"events": "started",
			} {
				if !strings.Contains(answers[route], want) {
					t.Errorf("%s misses %s in %s", user, want, route)
				}
			}
			if seesPump := strings.Contains(answers["events"], "flat1/pump"); seesPump != (user != "monitor") {
				t.Errorf("%s gets the events %s", user, answers["events"])
			}
		}
		for _, user := range []string{"ann", "reader"} {
			for route, answer := range n.clusterAnswers(user) {
				namesNothing := route == "stranded" || route == "route"
				if user == "reader" && route == "/api/topics/mqtt" { // This user has no rule for the group.
					continue
				}
				if !namesNothing && !strings.Contains(answer, "hush") {
					t.Errorf("%s misses the name in %s: %.300s", user, route, answer)
				}
			}
		}
	})
}

func TestNames_aTextReachesTheReadersOfItsSubjects(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startRuled(t, nil)
		const monitor = "allow describe cluster kafka-cluster"
		n.user("monitor", monitor)
		n.user("forecaster", monitor, "allow describe topic weather")
		n.user("bob")
		n.get("bob:wrong", "/topics")
		n.get("bob:secret", "/metrics")
		n.get("bob:secret", "/topics/weather/records")
		n.get("bob:secret", "/topics/readings/records")
		n.onStorage(storage.Event{Kind: storage.EventDiskFull, Text: "the reserve is in use"})
		for task, about := range map[string]*subject.Set{
			"saving": subject.None(), "sending weather": subject.Topic("weather"), "sending anything": nil,
		} {
			loop := n.progress.Loop(progress.Scrub, task, "").About(about)
			loop.Blocked(errors.New("it fails"))
			defer loop.Progress()
		}
		time.Sleep(2 * progress.StallAfter)
		for text, readers := range map[string]string{
			"failed to sign in":                "ann forecaster monitor",
			"no right to describe the cluster": "ann forecaster monitor",
			"the first user was made":          "ann forecaster monitor",
			"the reserve is in use":            "ann forecaster monitor",
			"saving is stalled":                "ann forecaster monitor",
			"sending weather is stalled":       "ann forecaster",
			`read topic "weather"`:             "ann forecaster",
			`read topic "readings"`:            "ann",
			"sending anything is stalled":      "ann",
		} {
			for _, user := range []string{"ann", "forecaster", "monitor"} {
				events, err := n.native(user).Admin().Events(within(t), wire.EventsRequest{Node: record.NoNode})
				n.must(err)
				if got := strings.Contains(fmt.Sprint(events), text); got != strings.Contains(readers, user) {
					t.Errorf("%s sees %q: %v", user, text, got)
				}
			}
		}
	})
}

func TestHistory_aChartFromSummariesShowsJustTheTopicsOfItsUser(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startRuled(t, smallBoard)
		n.user("flat1", "allow read mqtt flat1/#", "allow read history *")
		from := createLogTopic(t, n.testNode)
		importHours(t, n.testNode, 0, "flat1/gas", from)
		importHours(t, n.testNode, 0, "hush/gas", from)
		awaitSummaries(t, n.testNode, 360)
		for _, user := range []string{"flat1", "ann"} {
			_, _, csv := n.get(user+":secret", "/topics/mqtt/records?key=%2B/gas&from=earliest&format=csv")
			if !strings.Contains(csv, "flat1") || strings.Contains(csv, "hush") != (user == "ann") {
				t.Errorf("the CSV of %s is %.500s", user, csv)
			}
		}
		await(t, "the deletion of all records", func() bool {
			n.trimFirst("mqtt", 360)
			o, err := n.ports.router.Offsets(within(t), "mqtt", 0, wire.AtStart)
			return err == nil && o.Offset == 360
		})
		for user, want := range map[string]string{"flat1": " 180 readings", "ann": " 360 readings"} {
			chart := chartOf(t, n.testNode, from, "key=%2B/gas", basicAuth(user, "secret")...)
			if !strings.Contains(chart, want) {
				t.Errorf("the chart of %s has %s", user, chart)
			}
			const daily = "/topics/mqtt/series?key=%%2B/gas&from=%d&to=%d&step=day&tz=UTC&format=csv"
			_, _, csv := n.get(user+":secret", fmt.Sprintf(daily, from, from+(48*time.Hour).Milliseconds()))
			if !strings.Contains(csv, "flat1") || strings.Contains(csv, "hush") != (user == "ann") {
				t.Errorf("the CSV of the chart of %s is %.500s", user, csv)
			}
		}
	})
}
