package wiring

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"edged/internal/finding"
	"edged/node/health/sitehealth"
	"edged/test/kit/testrun"
	"edged/transport/mqtt"
)

const siteOptions = `out="plant/# -> from/shop7/#" site-topic=from/shop7 time-property=time`

// startHub starts a cluster whose only MQTT listener takes the time of a message from its sender.
func startHub(t *testing.T, size int) []*testNode {
	t.Helper()
	return startClusterWith(t, size, func(c *Config, _ *Options) {
		c.MQTTAddr = "off"
		c.MQTTListeners = []string{"127.0.0.1:0 time-property=time"}
	})
}

// startSite starts the cluster of shop7, with a bridge to a node of its hub.
func startSite(t *testing.T, size int, hub *testNode) *bridged {
	t.Helper()
	b := &bridged{t: t, far: hub}
	b.near = startClusterWith(t, size, func(c *Config, o *Options) {
		b.configure(c, o)
		c.Bridges = []string{b.line(siteOptions)}
	})
	return b
}

// lastHealth returns the newest health of shop7 in the log of its hub.
func (b *bridged) lastHealth() sitehealth.Health {
	b.t.Helper()
	all := numbersOf(b.t, b.far, "from/shop7/bridge/health")
	if len(all) == 0 {
		b.t.Fatal("no health has come")
	}
	h, _ := sitehealth.Parse([]byte(all[len(all)-1]))
	return h
}

func TestSites_aClusterSendsOneHealthAndAHubOfThreeRaisesTheAlarm(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		hub := startHub(t, 3)
		b := startSite(t, 3, hub[0])
		s := &sensor{id: "plug", qos: 1}
		noErrors(t, s.connect(b.near[0].mqttAddr()))
		for _, device := range []string{"plant/pump", "private/lamp"} {
			noErrors(t, s.publish(device+"/status", "offline", 1, false), s.goOfflineAgain(device))
		}
		time.Sleep(offlineTimeout + time.Minute)
		h := b.lastHealth()
		if len(h.Failures) > 0 || h.DeadDevices != 1 || !slices.Equal(h.Dead, []string{"plant/pump"}) {
			t.Errorf("%+v", h)
		}
		if count := len(numbersOf(t, hub[0], "from/shop7/bridge/health")); count > 6 {
			t.Errorf("%d health messages in 11 minutes", count)
		}

		holder := slices.IndexFunc(b.near, func(n *testNode) bool { _, runs := n.bridges.Stats("cloud"); return runs })
		b.near[holder].stop()
		time.Sleep(30 * time.Second)
		if h := b.lastHealth(); !slices.Equal(h.Failures, []finding.Code{finding.NodeAway}) {
			t.Errorf("30 s after a node has stopped: %+v", h)
		}
		time.Sleep(offlineTimeout)
		for _, n := range hub {
			awaitBody(t, n, "/api/cluster", "1 site is unwell: shop7. 1 device is dead: plant/pump at shop7.")
			awaitBody(t, n, "/metrics", "edged_devices_dead 2")
		}
		alarm := &sensor{id: "phone"}
		noErrors(t, alarm.connect(hub[2].mqttAddr()))
		alarm.subscribeTo(t, "$SYS/broker/devices/dead")
		const want = `{"id":"from/shop7/bridge","name":"shop7","site":true,` +
			`"why":"the site reports that a node is away"}`
		if got := alarm.untilSilence(); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("the alarm is %q", got)
		}
	})
}

func TestSites_theHubShowsTheDevicesOfASiteAsTheSiteDoes(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		hub := startHub(t, 1)[0]
		// The hub has the discovery message before it knows of the site.
		early := &sensor{id: "early", qos: 1}
		const config = `{"stat_t":"cold/t","avty_t":"cold/status","unit_of_meas":"°C","exp_aft":60,` +
			`"dev":{"ids":["c"],"name":"Cold store"}}`
		noErrors(t, early.connect(hub.mqttAddr()))
		retained := map[string]string{"from/shop7/homeassistant/sensor/cold/config": config, "to/shop7/price": "199"}
		for topic, payload := range retained {
			p := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: topic, Payload: []byte(payload), Retain: true}
			_, err := early.nc.Write(p.Append(nil, mqtt.V3))
			noErrors(t, err)
		}
		time.Sleep(time.Minute)

		b := &bridged{t: t, far: hub}
		b.near = startClusterWith(t, 1, func(c *Config, o *Options) {
			b.configure(c, o)
			c.Bridges = []string{b.line(`out="# -> from/shop7/#" in="to/shop7/# -> hq/#" site-topic=from/shop7`)}
		})
		s := &sensor{id: "sensors", qos: 1}
		noErrors(t, s.connect(b.near[0].mqttAddr()))
		noErrors(t, s.publish("cold/t", "-18.5", 1, false), s.publish("door", "open", 1, false))
		const door = `{"stat_t":"door","exp_aft":60,"dev":{"ids":["d"],"name":"Door"}}`
		noErrors(t, s.publish("homeassistant/sensor/door/config", door, 1, false))
		time.Sleep(30 * time.Second)
		awaitBody(t, hub, "/devices?search=cold+store", `"text":"-18.5","unit":"°C"`)
		if got := numbersOf(t, b.near[0], "hq/price"); len(got) == 0 {
			t.Error("the price has not arrived")
		}
		awaitBody(t, b.near[0], "/devices?search=price", `"devices":[]`)

		time.Sleep(5 * time.Minute)
		if h := b.lastHealth(); !slices.Equal(h.DeadTopics, []string{"door"}) {
			t.Errorf("%+v", h)
		}
		awaitBody(t, hub, "/api/cluster", "2 devices are dead: Cold store at shop7, Door at shop7.")
	})
}

func TestSites_aStopIsNoFailure(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := startSite(t, 1, startHub(t, 1)[0])
		time.Sleep(time.Minute)
		b.near[0].stop()
		time.Sleep(time.Minute)
		states := numbersOf(t, b.far, "from/shop7/bridge/state")
		if h := b.lastHealth(); len(h.Failures)+len(h.Warnings) > 0 || strings.Join(states, " ") != "online offline" {
			t.Errorf("%+v, %q", h, states)
		}
	})
}

func TestSites_twoHundredAreWatched(t *testing.T) {
	testrun.SkipIn(t, testrun.Raced, "it computes for seconds")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		hub := startHub(t, 1)[0]
		s := &sensor{id: "sites", qos: 1}
		noErrors(t, s.connect(hub.mqttAddr()))
		for i := range 200 {
			health := string(sitehealth.New("0.12.0", nil, nil).Encode())
			noErrors(t, s.publish(fmt.Sprintf("from/shop%03d/bridge/health", i), health, 1, false))
		}
		time.Sleep(offlineTimeout)
		awaitBody(t, hub, "/api/cluster",
			"200 sites are unwell: shop000, shop001, shop002, shop003, shop004, and 195 more.")
		awaitBody(t, hub, "/devices?search=shop199", `"why":"the site is silent"`)
	})
}

// sendDated publishes a message of MQTT 5 whose user property time has a text.
func (d *device) sendDated(p mqtt.Packet, text string) {
	d.t.Helper()
	p.Kind = mqtt.PUBLISH
	p.ID = uint16(p.QoS)
	p.Properties = append(p.Properties, mqtt.Value{ID: mqtt.UserProperty, Name: "time", Text: text})
	d.write(p.Append(nil, mqtt.V5))
	if p.QoS == 1 {
		d.next(mqtt.PUBACK)
	}
}

// expectEnd is expect for a message with properties.
func (d *device) expectEnd(text string) {
	d.t.Helper()
	if got := string(d.next(mqtt.PUBLISH)); !strings.HasSuffix(got, text) {
		d.t.Errorf("got %q, want %q", got, text)
	}
}

func msText(at time.Time) string { return strconv.FormatInt(at.UnixMilli(), 10) }

func TestSenderTime_datesOnlyTheRecordOfAPlausibleTime(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		hub := startHub(t, 1)[0]
		d := connectDevice(t, hub, "shop")
		yesterday := time.Now().Add(-24 * time.Hour)
		for key, text := range map[string]string{
			"dated": msText(yesterday), "future": msText(time.Now().Add(time.Hour)), "words": "noon",
			"seconds": strconv.FormatInt(yesterday.Unix(), 10),
		} {
			d.sendDated(mqtt.Packet{Topic: key, Payload: []byte("1"), QoS: 1}, text)
		}
		d.sendDated(mqtt.Packet{Topic: "qos0", Payload: []byte("1")}, msText(yesterday))
		time.Sleep(time.Minute)
		all := readAll(t, hub, "mqtt")
		for _, r := range all {
			isOld := time.Since(time.UnixMilli(r.Timestamp)) > 2*time.Minute
			if isOld != (string(r.Key) == "dated") || (isOld && r.Timestamp != yesterday.UnixMilli()) {
				t.Errorf("%s has the time %v", r.Key, time.UnixMilli(r.Timestamp))
			}
		}
		if len(all) != 5 {
			t.Errorf("%d records", len(all))
		}
	})
}

func TestSenderTime_leavesExpiryAndRetainedValuesToTheArrival(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		hub := startHub(t, 1)[0]
		d := connectDevice(t, hub, "shop")
		live := connectDevice(t, hub, "panel").subscribe()
		forAnHour := mqtt.Properties{{ID: mqtt.MessageExpiry, Number: 3600}}
		for days, text := range []string{"first", "second", "third"} {
			p := mqtt.Packet{Topic: lampTopic, Payload: []byte(text), QoS: 1, Retain: true, Properties: forAnHour}
			d.sendDated(p, msText(time.Now().AddDate(0, 0, -days)))
			live.expectEnd(text)
		}
		hub.stop()
		hub = restartAlone(t, hub.cfg.DataDir)[0]
		connectDevice(t, hub, "late").subscribe().expectEnd("third")
	})
}

func TestSenderTime_givesChartsAndSummariesTheHoursOfABacklog(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const hours = 3 * 24
		hub := startHub(t, 1)[0]
		late, live := connectDevice(t, hub, "shop7"), connectDevice(t, hub, "shop8")
		first := time.Now().Truncate(time.Hour).Add(-hours * time.Hour)
		for i := range hours {
			reading := mqtt.Packet{Topic: "from/shop7/t", Payload: fmt.Append(nil, i), QoS: 1}
			late.sendDated(reading, msText(first.Add(time.Duration(i)*time.Hour)))
			live.sendDated(mqtt.Packet{Topic: "from/shop8/t", Payload: []byte("1"), QoS: 1}, msText(time.Now()))
		}
		path := fmt.Sprintf("/topics/mqtt/series?key=from/shop7/t&step=hour&from=%d&to=%d",
			first.UnixMilli(), first.Add(hours*time.Hour).UnixMilli())
		expectEachHour := func(source string) {
			_, _, body := ask(t, hub, "GET", path, "")
			for i := range hours {
				point := fmt.Sprintf("[%d,%d,%[2]d,%[2]d,1]", first.Add(time.Duration(i)*time.Hour).UnixMilli(), i)
				if !strings.Contains(body, point) {
					t.Fatalf("the chart from the %s lacks %s: %s", source, point, body)
				}
			}
		}
		expectEachHour("records")
		time.Sleep(75 * time.Minute)
		noErrors(t, errorOf(hub.serve.Kafka().DeleteRecords(within(t), "mqtt", 0, 2*hours)))
		expectEachHour("summaries")
	})
}
