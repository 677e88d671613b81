//go:build linux

package interop

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Until the user chooses a range, a chart shows a day, or fits a shorter history.
// Few readings are drawn as they were sent.
func TestPage_firstChart(t *testing.T) {
	const day = 24 * time.Hour
	b := openBrowser(t, 1000, 844, false)
	c := startNodes(t, 1, func(int, *node) {})
	if _, err := c.adm.CreateTopic(t.Context(), 1, 1, nil, "mqtt"); err != nil {
		t.Fatal(err)
	}
	send := func(key string, ago, every time.Duration, values ...float64) {
		t.Helper()
		var records []*kgo.Record
		first := time.Now().Add(-ago)
		for i, v := range values {
			r := &kgo.Record{Topic: "mqtt", Key: []byte(key), Value: fmt.Append(nil, v)}
			r.Timestamp = first.Add(time.Duration(i) * every)
			records = append(records, r)
		}
		if err := c.cl.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	wave := make([]float64, 720)
	for i := range wave {
		wave[i] = math.Round(200+30*math.Sin(float64(i)/60)) / 10
	}
	send("one", time.Minute, 0, 21)
	send("two", 9*time.Second, 4*time.Second, 21, 22.5)
	send("hour", time.Hour, 5*time.Second, wave...)
	send("year", 360*day+time.Hour, day/2, wave...)
	send("old", 500*day, time.Minute, 3, 5, 4)
	send("busy", 2*day, 4*time.Minute, wave...)
	open := func(key, readings string) {
		t.Helper()
		b.open("http://" + c.nodes[0].addr.HTTP + "/#topic=mqtt&key=" + key)
		b.shows("#key-name", key)
		b.shows("figure", readings)
		b.equals(countOf(".plot .x")+" >= 2", "true")
		b.bothWidths("first-" + key)
	}
	const fillsTheWidth = `document.querySelector(".plot .mean").getBBox().width > 900`
	const markedRange = `document.querySelector("#ranges [aria-current=true]")?.textContent`

	open("one", "21 1 reading")
	b.equals(`Math.round(document.querySelector(".dots").getBBox().x / 10)`, "50")
	for key, readings := range map[string]string{"hour": "720 readings", "old": "3 readings"} {
		open(key, readings)
		b.equals(fillsTheWidth, "true")
		b.equals(countOf("#ranges [aria-current=true]"), "0")
		b.shows("#period", "–")
	}
	send("burst", time.Second, 20*time.Millisecond, 21, 22.5, 22)
	open("burst", "3 readings")
	b.equals(fillsTheWidth, "true")
	send("door", 200*day-time.Hour, day/3, wave[:600]...)
	send("ended", 30*day, 5*time.Hour, wave[:50]...)
	for key, readings := range map[string]string{"busy": "readings", "year": " 1 reading", "door": " 3 readings"} {
		open(key, readings)
		b.equals(markedRange, "day")
		b.equals(textsOf("#period"), "")
	}
	open("ended", " 5 readings")
	b.equals(countOf("#ranges [aria-current=true]"), "0")
	b.shows("#period", "–")

	open("two", "21 to 22.5 2 readings")
	b.equals(fillsTheWidth, "true")
	send("two", 0, 0, 20.25)
	b.equals(strokes("dots"), "3")
	b.bothWidths("first-live")
	b.do(`fetch(document.querySelector("#csv :last-child").href).then(r => r.text()).then(csv => window.got = csv)`)
	b.equals(`window.got?.match(/two/g).length`, "3")

	b.click(`#ranges a[href$="week"]`)
	b.equals(markedRange, "week")
	b.equals(strokes("dots"), "3")
	b.equals(fillsTheWidth, "false")
	b.do(`document.querySelector(".plot").focus()`)
	for _, sent := range []string{"20.25", "22.5", "21"} {
		b.press(kb.ArrowLeft)
		b.equals(`document.querySelector("figcaption b").textContent`, sent)
	}
}
