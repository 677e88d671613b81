//go:build linux

package interop

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var chartTitles = textsOf("#charts figcaption bdi")

// storeEach stores the pairs of a topic and a payload that each returns, for the ages from longest down to 0.
func storeEach(t *testing.T, c *cluster, longest, every time.Duration, each func(age time.Duration) []string) {
	t.Helper()
	var records []*kgo.Record
	now := time.Now()
	for age := longest; age >= 0; age -= every {
		pairs := each(age)
		for i := 0; i < len(pairs); i += 2 {
			records = append(records, &kgo.Record{
				Topic: "mqtt", Key: []byte(pairs[i]), Value: []byte(pairs[i+1]), Timestamp: now.Add(-age),
			})
		}
	}
	if err := c.cl.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// visitNode loads the page of a cluster's first node again, with an address.
func (b *browser) visitNode(c *cluster, address string) {
	b.t.Helper()
	b.open("about:blank")
	b.open("http://" + c.nodes[0].addr.HTTP + "/#" + address)
}

// fileBehind returns the file that a link names.
func (b *browser) fileBehind(selector string) string {
	b.t.Helper()
	b.equals(countOf(selector)+" > 0", "true")
	b.do(fmt.Sprintf(`window.file = null;
		fetch(document.querySelector(%q).href).then(r => r.text()).then(text => window.file = text)`, selector))
	b.equals("typeof window.file", "string")
	return evaluate[string](b, "window.file")
}

func TestPage_storedMessagesHaveThoseWithoutANumber(t *testing.T) {
	b := openBrowser(t, 390, 844, false)
	c := startWithLogTopic(t)
	cold := []string{`{"event":"start"}`, `{"temperature":4.5}`, `{"temperature":4.7}`, `{"alarm":"door left open"}`}
	for i, value := range cold {
		storeAt(t, c, time.Duration(len(cold)-i)*time.Minute, "lab/cold", value)
	}
	storeAt(t, c, 90*time.Hour, "lab/gone", "21.5")
	storeAt(t, c, 50*time.Hour, "lab/gone", "21.7")
	storeAt(t, c, 0, "lab/gone", "sensor error", "lab/button", "single")
	for key, wants := range map[string][]string{"cold": {"start", "4.5", "door left open"}, "gone": {"sensor error"}} {
		b.visitNode(c, "topic=mqtt&key=lab/"+key)
		b.shows("#period", "–")
		file := b.fileBehind("#csv :last-child")
		for _, want := range wants {
			if !strings.Contains(file, want) {
				t.Errorf("the file lacks %q:\n%s", want, file)
			}
		}
	}

	t.Log("A topic with only words says so.")
	b.visitNode(c, "topic=mqtt&key=lab/button")
	b.shows("#key-note", "The messages of this range have no number to draw.")

	t.Log("The keys of a wildcard have a file, and a wildcard minds the letter case.")
	b.visitNode(c, "topic=mqtt&find=lab/%2B")
	if file := b.fileBehind("#keys-note a"); strings.Count(file, "lab/") != len(cold)+4 {
		t.Errorf("the file of the wildcard is:\n%s", file)
	}
	b.fill("#search", "LAB/+")
	b.shows("#keys-note", "No key matches. With a wildcard, letter case counts.")
}

func TestPage_aMeanInTheCSVWaitsForAReading(t *testing.T) {
	b := openBrowser(t, 390, 844, false)
	c := startWithLogTopic(t)
	storeAt(t, c, 2*time.Second, "boiler", "10")
	storeAt(t, c, 0, "boiler", "90")
	b.visitNode(c, "topic=mqtt&key=boiler&range=year")
	const months = `#csv [href*="step=month"]`
	first := b.fileBehind(months)
	b.do(`window.waited = false; setTimeout(() => waited = true, 500)`) // Time passes without a reading.
	b.equals("waited", "true")
	if second := b.fileBehind(months); second != first || !strings.Contains(first, ",10,90,10,90") {
		t.Errorf("the first file is\n%sand the second is\n%s", first, second)
	}
}

// slopes is an expression that counts the lines of the held values that are neither level nor upright.
const slopes = `[...document.querySelectorAll(".as-held .mean")].filter(e => e.getAttribute("d").includes("L")).length`

func TestPage_aShellysPowerIsDrawnAsStepsInEachRange(t *testing.T) {
	const titles = "switch:0.power|switch:0.energy, use each day|switch:0.energy|switch:0.output"
	b := openBrowser(t, 390, 844, false)
	c := startWithLogTopic(t)
	change := func(plug, what string) []string {
		return []string{plug + "/events/rpc", `{"method":"NotifyStatus","params":{"switch:0":{"id":0,` + what + `}}}`}
	}
	const on, off = `"apower":2000,"output":true`, `"apower":0,"output":false`
	storeAt(t, c, 40*24*time.Hour, change("shelly-idle", off)...)
	storeAt(t, c, 80*time.Hour, change("shelly-gone", on)...)
	storeEach(t, c, 72*time.Hour, 2*time.Minute, func(age time.Duration) (pairs []string) {
		energy := fmt.Sprintf(`"aenergy":{"total":%.0f}`, 9000-age.Minutes())
		isUnplugged := age > 90*time.Minute && age < 10*time.Hour
		pairs = append(change("shelly-heater", energy), change("shelly-idle", energy)...)
		if !isUnplugged {
			pairs = append(pairs, change("shelly-washer", energy)...)
		}
		switch {
		case age%(4*time.Hour) == 90*time.Minute:
			pairs = append(pairs, change("shelly-heater", on)...)
		case age%(4*time.Hour) == 210*time.Minute:
			pairs = append(pairs, change("shelly-heater", off)...)
		case age == 60*time.Hour:
			pairs = append(pairs, change("shelly-washer", off)...)
		}
		return pairs
	})
	open := func(plug, span string) {
		b.visitNode(c, "topic=mqtt&key="+plug+"/events/rpc&device="+plug+"&range="+span)
	}
	reads := func(hoursAgo float64, want string) {
		t.Helper()
		b.point(1 - hoursAgo/24)
		b.equals(textsOf(".as-held figcaption b"), want)
	}

	open("shelly-heater", "day")
	b.equals(chartTitles, titles)
	b.equals(slopes, "0")
	b.fitsAndPicture("shelly-steps")
	reads(3.8, "2,000 W")
	reads(1.8, "0 W")
	reads(0.2, "2,000 W")
	b.shows("#charts .as-use", " Wh")
	open("shelly-heater", "hour")
	b.equals(textsOf(".as-held figcaption b"), "2,000 W")
	b.equals(`document.querySelector(".as-held .mean").getBBox().width > 950`, "true")

	t.Log("A power that has not changed for days has a chart, with a gap where the plug was silent.")
	open("shelly-washer", "day")
	b.equals(chartTitles, titles)
	reads(20, "0 W")
	reads(5, "–")
	reads(0.5, "0 W")
	open("shelly-idle", "day")
	b.equals(chartTitles, titles)
	reads(12, "0 W")

	t.Log("No value holds after the end of a plug, or in the future.")
	open("shelly-gone", "day")
	b.shows("#key-note", "No readings in this range.")
	future := time.Now().AddDate(0, 0, 3).Format(time.DateOnly)
	b.visitNode(c, "topic=mqtt&key=shelly-heater/events/rpc&from="+future+"&to="+future)
	b.shows("#key-note", "No readings in this range.")
}

func TestPage_onlyAMeterHasAUseEachDay(t *testing.T) {
	b := openBrowser(t, 390, 844, false)
	c := startWithLogTopic(t)
	storeEach(t, c, 120*time.Hour, time.Hour, func(age time.Duration) []string {
		n := 120 - int(age.Hours())
		return []string{
			"tele/fridge/SENSOR",
			fmt.Sprintf(`{"UptimeSec":%d,"ENERGY":{"Total":%d,"Yesterday":%d,"Power":%[2]d}}`, 3600*n, n, n/24),
			"shellies/plug/relay/0", "on", "shellies/plug/relay/0/power", "12", "shellies/plug/temperature", "31.2",
			"shellies/plug/relay/0/energy", fmt.Sprint(600 * n),
		}
	})
	b.visitNode(c, "topic=mqtt&key=tele/fridge/SENSOR&range=week")
	b.equals(textsOf(".as-use figcaption bdi"), "ENERGY.Total, use each day")

	t.Log("A Shelly of the first generation counts watt-minutes.")
	b.visitNode(c, "view=devices")
	b.equals(textsOf(tileOf("shellies/plug")+" p a"), "onrelay|12 Wpower|1.200 kWhenergy")
	b.click(tileOf("shellies/plug") + " h3 a")
	b.click(`#ranges a[href$="week"]`)
	b.equals(chartTitles, "power|energy, use each day|energy|relay")
	b.equals(textsOf(".as-use figcaption b"), "1.2 kWh")
}

func TestPage_aNewDeviceIsNotCalledWatchedAndItsRowSaysWhyAndWhere(t *testing.T) {
	b := openBrowser(t, 390, 844, false)
	c := startWithLogTopic(t)
	storeAt(t, c, 30*time.Hour, "old/status", "online", "old/temperature", "4")
	storeAt(t, c, time.Minute, "new/status", "online", "new/temperature", "5", "tank", `{"level":5}`)
	storeAt(t, c, 0, "tank", `{"level":null}`)
	b.visitNode(c, "view=devices")
	b.equals(countOf(tileOf("old")+" .eye"), "1")
	b.shows(tileOf("new"), "5")
	b.equals(countOf(tileOf("new")+" .eye"), "0")
	b.shows(tileOf("tank"), "missing")

	b.do(`fetch("devices?id=new", {method: "PATCH", headers: {"Content-Type": "application/json"},
		body: '{"room":"Cellar"}'})`)
	storeAt(t, c, 0, "new/status", "offline")
	b.shows(tileOf("new"), "offline", "Cellar")
	b.shows(tileOf("new"), "a first absence on its first day may be a sleep, and raises no alarm")
	b.fitsAndPicture("first-absence")
}

func TestPage_aHubSaysWhatIsDeadAndWhere(t *testing.T) {
	const health = `{"edged":"0.13.0","dead_devices":%d,"dead":[%s],"dead_topics":[%s],"backlog_checked":true}`
	const fridge = "from/shop6/zigbee2mqtt/0x00158d0001"
	b := openBrowser(t, 390, 844, false)
	c := startWithLogTopic(t)
	for _, shop := range []string{"from/shop6/", "from/shop7/"} {
		storeAt(t, c, 0, shop+"bridge/state", "online", shop+"bridge/health", fmt.Sprintf(health, 0, "", ""),
			shop+"shellies/ht/sensor/temperature", "21", shop+"shellies/ht/sensor/error", "0",
			shop+"zigbee2mqtt/office/temp", "20", shop+"zigbee2mqtt/office/power", "7")
		for i := range 20 {
			storeAt(t, c, 0, fmt.Sprint(shop, "shelf", i), "4")
		}
	}
	storeAt(t, c, 0, fridge, `{"temperature":4}`,
		"from/shop6/bridge/health", fmt.Sprintf(health, 1, `"Milk fridge"`, `"zigbee2mqtt/0x00158d0001"`))
	b.visitNode(c, "view=devices")
	b.do(`fetch("devices?id=` + fridge + `", {method: "PATCH", headers: {"Content-Type": "application/json"},
		body: '{"room":"Store room"}'})`)
	b.shows("#sentence", "1 device is dead: Milk fridge at shop6.")
	b.shows(tileOf(fridge), "Milk fridge", "dead", "shop6 · Store room")
	b.equals(listIDs, "dead,sites,site:shop6,site:shop7")
	b.equals(textsOf("#lists .count"), "23|23")
	b.fitsAndPicture("hub")
	b.fill("#find-device", "milk")
	b.equals(textsOf("#lists h3 a"), "Milk fridge")

	b.visitNode(c, "topic=mqtt&key=from/shop6/bridge/health&device=from/shop6/bridge")
	b.shows("#key-facts", "1 dead device: Milk fridge.")
	b.fitsAndPicture("shop")
}

func TestPage_theSensorsOfOneTopicHaveTheirOwnNamesChartsAndMessages(t *testing.T) {
	const zigbee = `{"ZbReceived":{"%s":{"Device":"%[1]s","Name":"%s",%s,"Endpoint":1}}}`
	const packet = `{"channel":0,"from":%d,"id":%d,"payload":{"temperature":%d},"sender":"!aa","to":%d}`
	b := openBrowser(t, 390, 844, false)
	c := startWithLogTopic(t)
	storeAt(t, c, time.Minute, "tele/hub/LWT", "Online",
		"tele/hub/SENSOR", fmt.Sprintf(zigbee, "0xB2A2", "Hall", `"Temperature":21.5`),
		"tele/hub/SENSOR", fmt.Sprintf(zigbee, "0x662E", "Back door", `"Contact":1`),
		"msh/json", fmt.Sprintf(packet, 1111, 1, 17, 2222), "msh/json", fmt.Sprintf(packet, 2222, 2, 28, 1111))
	b.visitNode(c, "view=devices")
	b.shows(tileOf("tele/hub/SENSOR/0x662E"), "Back door", "Contact")
	b.shows(tileOf("tele/hub/SENSOR/0xB2A2"), "Hall", "21.5")
	b.click(tileOf("tele/hub/SENSOR/0xB2A2") + " h3 a")
	b.equals(chartTitles, "Temperature")
	b.shows("#messages", "Hall")
	b.equals(countOf("#messages li"), "1")

	b.click("#back")
	b.click(tileOf("msh/json/1111") + " h3 a")
	b.shows("#messages", `"temperature":17`)
	b.equals(countOf("#messages li"), "1")
}
