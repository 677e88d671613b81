//go:build linux

package interop

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"testing"

	"edged/transport/mqtt"
)

// heldCurves stands between the page and its node. It holds each request for a curve until the test answers, and
// gives the page a clock that only the test moves, so the machine's speed spends none of the budget.
const heldCurves = `
	const realFetch = fetch, began = Date.now();
	Object.assign(window, {elapsed: 0, asked: [], held: [], errors: 0});
	addEventListener("error", () => errors++);
	addEventListener("unhandledrejection", () => errors++);
	Date.now = () => began + elapsed;
	AbortSignal.timeout = ms => {
		const controller = new AbortController();
		return Object.assign(controller.signal, {ms, controller});
	};
	window.fetch = (url, options) => {
		const query = new URL(url, location).searchParams;
		if (query.get("step") !== "curve") return realFetch(url, options);
		asked.push(query.get("key"));
		return new Promise((resolve, reject) => held.push({resolve, reject, signal: options.signal}));
	};
	window.answer = (ms, body, status) => {
		elapsed += ms;
		held.shift().resolve(new Response(body, {status}));
	};
	window.cutShort = () => {
		const {signal, reject} = held.shift();
		elapsed += signal.ms;
		signal.controller.abort();
		reject(signal.reason);
	};`

// aDay is a node's answer for a curve, after a line that has kept the connection alive.
const aDay = `{"done":false,"fields":{}}` + "\n" + `{"from":0,"to":100,"done":true,` +
	`"fields":{"adr":[[0,1,1,1,1]],"humidity":[[0,40,40,40,1],[50,80,80,80,1],[75,50,70,60.04,2]]}}` + "\n"

const (
	drawnCurves = `[...document.querySelectorAll("#lists path:not([d=''])")].map(e => e.closest("li").dataset.id)`
	boxes       = `JSON.stringify([...document.querySelectorAll("#lists :is(li, li > *)")]
		.map(e => e.getBoundingClientRect()))`
)

// openCurves shows devices on a phone, with heldCurves in place before the first card.
func openCurves(t *testing.T, devices []object) *browser {
	b := openBrowser(t, 390, 844, false)
	site := serveSite(t, nil)
	b.open(site.url)
	b.do(heldCurves)
	site.set(func() { site.devices = devices })
	b.poll()
	return b
}

// pinnedDevices returns devices with the keys 0, 1 and so on. No fold hides their cards.
func pinnedDevices(count int) (devices []object) {
	for i := range count {
		pinned := object{"choices": object{"pinned": true, "name": "", "room": ""}}
		devices = append(devices, madeUpDevice(fmt.Sprint(i), fmt.Sprint("Sensor ", i), pinned))
	}
	return devices
}

// answerCurve waits for a request, and answers it after ms on the page's clock.
func (b *browser) answerCurve(ms, status int, body string) {
	b.t.Helper()
	b.equals("held.length", "1")
	b.do(fmt.Sprintf("answer(%d, %q, %d)", ms, body, status))
}

// hasAskedOnlyFor checks the keys of all requests so far, after the page has looked for due curves once more.
func (b *browser) hasAskedOnlyFor(keys string) {
	b.t.Helper()
	b.equals("asked", keys)
	b.do("window.hasLooked = false; setTimeout(() => hasLooked = true, 1100)") // The page's timer is due earlier.
	b.equals("hasLooked", "true")
	b.equals("asked", keys)
}

func TestPage_curveIsOfTheFirstMainNumberAndHasAText(t *testing.T) {
	value := func(field, shown string, main bool) object {
		return object{"key": "bath", "field": field, "name": field, "shown": shown, "unit": "%", "main": main}
	}
	b := openCurves(t, []object{
		madeUpDevice("bath", "Bath", object{"values": []object{
			value("dr", "5", false), value("window", "open", true), value("humidity", "60", true),
			value("adr", "1", true),
		}}),
		madeUpDevice("door", "Door", object{"values": []object{value("contact", "closed", true)}}),
		madeUpDevice("gone", "Gone", object{"last_seen_ms": 1}),
		madeUpDevice("all/#", "Wildcard", nil),
	})
	const curve = `document.querySelector("#lists svg")`
	b.equals(curve+".ariaHidden", "true")
	b.answerCurve(10, http.StatusOK, aDay)
	b.equals(curve+".ariaLabel", "humidity, hourly means of the last day: from 40 to 60 %, lowest 40, highest 80")
	b.equals(curve+".role + ' ' + "+curve+".ariaHidden", "img false")
	b.equals(curve+`.firstChild.getAttribute("d").startsWith("M0,100L50,0L75,50h")`, "true")
	b.poll()
	b.equals(drawnCurves, "mqtt bath")
	b.hasAskedOnlyFor("bath")
}

func TestPage_curveHasGapsAndNoNoise(t *testing.T) {
	const hour = 3_600_000
	bare := object{"values": []object{{"key": "air", "field": "p", "name": "p", "shown": "1013.3", "main": true}}}
	for name, c := range map[string]struct {
		hours []int
		path  string
	}{
		"an outage":        {[]int{0, 1, 2, 3, 12, 13}, "M0,50L4,50L8,50L12,50h4M48,50L52,50h4"},
		"every four hours": {[]int{0, 4, 8, 12}, "M0,50L16,50L32,50L48,50h4"},
		"twice a day":      {[]int{0, 12}, "M0,50h4M48,50h4"},
	} {
		t.Run(name, func(t *testing.T) {
			var points [][]float64
			for i, h := range c.hours {
				mean := 1013.25 + float64(i)/10_000
				points = append(points, []float64{float64(h * hour), mean, mean, mean, 1})
			}
			answer, err := json.Marshal(object{"from": 0, "to": 25 * hour, "fields": object{"p": points}})
			if err != nil {
				t.Fatal(err)
			}
			b := openCurves(t, []object{madeUpDevice("air", "Air", bare)})
			b.answerCurve(10, http.StatusOK, string(answer))
			b.equals(`document.querySelector("#lists path").getAttribute("d")`, c.path)
			b.equals(`document.querySelector("#lists svg").ariaLabel`,
				"p, hourly means of the last day: from 1013.3 to 1013.3, lowest 1013.3, highest 1013.3")
		})
	}
}

func TestPage_curvesAreReadOneAtATimeAndAMissingOneMovesNothing(t *testing.T) {
	b := openCurves(t, pinnedDevices(6))
	b.hasAskedOnlyFor("0")
	before, text := evaluate[string](b, boxes), b.text("#devices")
	b.answerCurve(10, http.StatusOK, aDay)
	b.hasAskedOnlyFor("0,1")
	b.answerCurve(10, http.StatusForbidden, `{"message":"no right"}`)
	b.answerCurve(10, http.StatusOK, `{"error":"no leader"}`)
	b.answerCurve(10, http.StatusOK, `{"from":0,"to":100,"done":true,"fields":{}}`)
	b.answerCurve(10, http.StatusOK, aDay[:60])
	b.answerCurve(10, http.StatusOK, aDay)
	b.hasAskedOnlyFor("0,1,2,3,4,5")
	b.equals(drawnCurves, "mqtt 0,mqtt 5")
	b.equals(boxes, before)
	b.equals(`document.getElementById("devices").innerText`, text)
	b.equals("errors", "0")
}

func TestPage_curvesAreReadOnlyForCardsOnTheScreenOfAVisibleTab(t *testing.T) {
	b := openCurves(t, pinnedDevices(40))
	b.equals("asked", "0")
	b.do(`Object.defineProperty(document, "hidden", {value: true, configurable: true})`)
	b.answerCurve(10, http.StatusOK, aDay)
	b.hasAskedOnlyFor("0")
	b.do(`location.hash = "#view=topics"`)
	b.equals(`document.getElementById("devices").hidden`, "true")
	b.do("delete document.hidden")
	b.hasAskedOnlyFor("0")

	// A low screen in the middle of the list shows one row of curves.
	b.do(`Object.defineProperty(document, "hidden", {value: true, configurable: true})`)
	b.do(`location.hash = "#view=devices"`)
	b.equals(`document.getElementById("devices").hidden`, "false")
	b.resize(390, 100)
	b.do(`document.querySelector("[data-id='mqtt 20'] svg").scrollIntoView({block: "center"}); delete document.hidden`)
	b.answerCurve(10, http.StatusOK, aDay)
	b.answerCurve(10, http.StatusOK, aDay)
	b.hasAskedOnlyFor("0,20,21")
}

func TestPage_curvesGetThreeSecondsInFiveMinutes(t *testing.T) {
	b := openCurves(t, pinnedDevices(4))
	b.answerCurve(1400, http.StatusOK, aDay)
	b.answerCurve(1600, http.StatusInternalServerError, "")
	b.hasAskedOnlyFor("0,1")
	b.do("elapsed += 5 * 60e3 - 1")
	b.hasAskedOnlyFor("0,1")

	// The next round begins with the curves that have waited longest, and ends a request that outlasts the budget.
	b.do("elapsed += 1")
	b.answerCurve(1400, http.StatusOK, aDay)
	b.answerCurve(1400, http.StatusOK, aDay)
	b.equals("held[0]?.signal.ms", "200")
	b.do("cutShort()")
	b.hasAskedOnlyFor("0,1,2,3,0")
	b.equals(drawnCurves, "mqtt 0,mqtt 2,mqtt 3")
}

// Each node leads a partition of the log, and gathers messages.
func TestPage_curvesLeaveGatheredMessagesUnwritten(t *testing.T) {
	b := openBrowser(t, 390, 844, false)
	c := startNodes(t, 3, func(_ int, n *node) {
		n.mqtt = freePort(t, n.ip)
		n.args = []string{"--mqtt-flush", "1m"}
	})
	c.createTopic("mqtt", 3)
	var clients []rawMQTT
	for _, n := range c.nodes {
		client := dialRawMQTT(t, n.mqtt)
		client.send(rawConnect(mqtt.V31, 2, "", rawText(n.name)))
		client.read()
		clients = append(clients, client)
	}
	listener := clients[0]
	listener.send(rawPacket(0x82, rawUint16(1), rawText("#"), rawByte(0)))
	listener.read()
	get := func(n *node, path string) (body []byte) {
		resp, err := http.Get("http://" + n.addr.HTTP + path)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = resp.Body.Close() }()
		body, _ = io.ReadAll(resp.Body) // A body that is cut short is no JSON.
		return body
	}
	// stored returns the number of readings in a chart of all keys.
	stored := func(step string) (count int) {
		body := get(c.nodes[0], "/topics/mqtt/series?key=%23&step="+step)
		var chart struct{ Fields map[string][][5]float64 }
		lines := bytes.Split(bytes.TrimSpace(body), []byte("\n"))
		if err := json.Unmarshal(lines[len(lines)-1], &chart); err != nil {
			t.Fatalf("%s: %v", body, err)
		}
		for _, points := range chart.Fields {
			for _, point := range points {
				count += int(point[4])
			}
		}
		return count
	}
	publish := func() {
		for i, client := range clients {
			client.send(rawPacket(0x30, rawText(c.nodes[i].name), "21.5"))
			listener.read()
		}
	}
	publish() // The first messages of a node are never gathered.
	eventually(t, "the first messages are stored", func() error {
		if got := stored("hour"); got != len(clients) {
			return fmt.Errorf("the log has %d", got)
		}
		return nil
	})
	publish()

	b.open("http://" + c.nodes[0].addr.HTTP + "/")
	b.holds("a curve is drawn", drawnCurves, func(ids string) bool { return ids != "" })
	if got := stored("curve"); got != len(clients) {
		t.Errorf("after the curves the log has %d readings, want %d", got, len(clients))
	}
	if got := stored("hour"); got != 2*len(clients) {
		t.Errorf("after a chart the log has %d readings, want %d", got, 2*len(clients))
	}
}
