//go:build linux

package interop

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	simulated "edged/internal/dev/home"
)

// bothWidths checks that the view fits a phone and a desktop.
func (b *browser) bothWidths(picture string) {
	b.t.Helper()
	b.resize(390, 844)
	b.fitsAndPicture(picture + "-phone")
	b.resize(1000, 844)
	b.fitsAndPicture(picture + "-wide")
}

// The page leads from an empty node to the devices of a home, and from there to their history.
func TestPage_home(t *testing.T) {
	b := openBrowser(t, 1000, 844, false)
	c := startNodes(t, 1, func(int, *node) {})
	url := "http://" + c.nodes[0].addr.HTTP + "/"
	b.open(url)
	b.shows("main", "mosquitto_pub -h 127.")
	b.bothWidths("welcome")
	b.click("#views :last-child")
	b.equals(`["nodes", "groups"].map(id => document.getElementById(id).checkVisibility())`, "true,false")
	b.equals(`document.getElementById("events").innerText.includes("no longer join")`, "false")
	b.bothWidths("cluster")

	if _, err := c.adm.CreateTopic(t.Context(), 1, 1, nil, "mqtt"); err != nil {
		t.Fatal(err)
	}
	// The node reads a part of the home sooner. Pictures show all of it.
	needed := regexp.MustCompile(`cellar|kitchen|garage|freezer|plug3|meter|events`)
	var records []*kgo.Record
	for _, m := range simulated.Week(time.Now(), 1) {
		if !needed.MatchString(m.Key) && os.Getenv("PICTURES") == "" {
			continue
		}
		records = append(records, &kgo.Record{Topic: "mqtt", Key: []byte(m.Key), Value: []byte(m.Value), Timestamp: time.UnixMilli(m.Timestamp)})
	}
	for part := range slices.Chunk(records, 5000) {
		if err := c.cl.ProduceSync(t.Context(), part...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	b.click("#views a")
	b.shows("#dead", "Cellar climate", "°C", "garage", "home/freezer", "plug3")
	b.shows("#sentence.unwell", "4 devices are dead")
	b.bothWidths("devices") // docs/sample-home.png

	b.click(`#alive a[href*="kitchen_climate"]`)
	b.shows("figure", "Temperature", "°C")
	b.shows("#messages", `{"battery":87,"humidity":`)
	for _, span := range []string{"month", "year"} {
		b.click(fmt.Sprintf(`#ranges a[href$=%q]`, span))
		b.equals(`document.querySelector("#ranges [aria-current=true]").textContent`, span)
		b.shows("figure", "Temperature", "readings")
		b.bothWidths(span)
	}
	b.click("#back")
	b.click(`#alive a[href*="rtl_433/pi/events"]`)
	b.shows("figure", "temperature_C")
	b.equals(`document.getElementById("charts").innerText.includes("pressure")`, "false")
	b.bothWidths("shared")
	b.click("#back")
	b.do("window.confirm = () => true")
	b.click(`#dead button[value="garage"]`)
	b.shows("#sentence", "3 devices are dead")
	b.equals(`document.querySelectorAll("#dead li").length`, "3")

	b = openBrowser(t, 1000, 844, true)
	b.open(url)
	b.shows("#alive", "door closed")
	b.bothWidths("devices-dark")
	b.open(url + "#topic=mqtt&key=zigbee2mqtt/kitchen_door&range=week")
	b.shows(".as-state", "Contact", "true", "false")
	b.equals(`/^(M[\d.]+ (0|1000)\.0(H[\d.]+|V(0|1000)\.0)+)+$/.test(document.querySelector(".as-state .mean").getAttribute("d"))`, "true")
	b.bothWidths("door-dark")
	b.open(url + "#topic=mqtt&key=home/meter/energy&range=week")
	b.shows(".as-use", "use each day", "kWh")
	b.bothWidths("meter-dark")
	b.click("#ranges :last-child")
	b.equals(`document.getElementById("dates").hidden`, "false")
	day := time.Now().AddDate(0, 0, -3)
	b.do(fmt.Sprintf(`document.getElementById("from").value = %q; document.getElementById("to").value = %q`,
		day.Format(time.DateOnly), day.AddDate(0, 0, 1).Format(time.DateOnly)))
	b.click("#dates button")
	b.shows(".as-use", "in 2 days")
	// The meter counts 0.4 kWh an hour, and a day may have 23 or 25 hours.
	b.equals(`Math.abs(parseFloat(document.querySelector(".as-use b").textContent) - 19.2) < .5`, "true")
	b.bothWidths("dates-dark")
}
