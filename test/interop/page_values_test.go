//go:build linux

package interop

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	markupKey   = `lab/<img src=x onerror="document.title='taken over'">&a=#`
	markupValue = `{"<i>field</i>":1,"note":"<script>document.title='taken over'</script>"}`
)

// sampleSite returns two days of made-up readings, oldest first. The cold store has a spike 15 hours ago, and a gap from 8 to 6.
func sampleSite(now time.Time) (out []*kgo.Record) {
	for ago := 48 * 60; ago >= 0; ago-- {
		at, m := now.Add(-time.Duration(ago)*time.Minute), float64(ago)
		add := func(when bool, key, format string, args ...any) {
			if when {
				out = append(out, &kgo.Record{Topic: "mqtt", Timestamp: at, Key: []byte(key), Value: fmt.Appendf(nil, format, args...)})
			}
		}
		day, cycle, door := math.Sin(m/229), math.Sin(m/14)+.4*math.Sin(m*1.7), 0.0
		if ago == 900 {
			door = 5
		}
		add(ago < 360 || ago > 480, "zigbee2mqtt/cold store", `{"battery":%d,"humidity":%.1f,"linkquality":%d,"temperature":%.1f}`,
			86+ago/1000, 78-3*day-cycle, 120+int(9*day+4*cycle), 4+.5*day+.5*cycle+door)
		add(ago%5 == 0, "tele/freezer/SENSOR", `{"Time":%q,"ENERGY":{"Power":%.0f,"Total":%.3f,"Voltage":%.0f}}`,
			at.Format("2006-01-02T15:04:05"), 90+30*cycle, 412-m/700, 230+2*day)
		add(ago%10 == 3, "hall/temperature", "%.1f", 20.5+1.5*day)
		add(ago%10 == 0 && ago > 400, "zigbee2mqtt/greenhouse", `{"battery":3,"humidity":61,"linkquality":18,"temperature":%.1f}`, 15+4*day)
		add(ago == 2000, "tele/freezer/LWT", "Online")
		add(ago == 700, "zigbee2mqtt/back door", `{"battery":100,"contact":true,"linkquality":87,"update":{"state":"idle"}}`)
	}
	return out
}

func (b *browser) shows(selector string, want ...string) {
	b.t.Helper()
	b.holds(fmt.Sprintf("%s shows %q", selector, want), fmt.Sprintf("document.querySelector(%q)?.innerText ?? ''", selector),
		func(got string) bool {
			for _, w := range want {
				if !strings.Contains(strings.Join(strings.Fields(got), " "), w) {
					return false
				}
			}
			return true
		})
}

// holds waits until the value of an expression, as a string, is right.
func (b *browser) holds(what, expression string, right func(string) bool) {
	b.t.Helper()
	eventually(b.t, what, func() error {
		if got := evaluate[string](b, "String("+expression+")"); !right(got) {
			return fmt.Errorf("it is %.600q", got)
		}
		return nil
	})
}

func (b *browser) equals(expression, want string) {
	b.t.Helper()
	b.holds(expression+" is "+want, expression, func(got string) bool { return got == want })
}

func (b *browser) press(keys string) {
	b.t.Helper()
	if _, err := chromedp.Run(b.ctx, chromedp.KeyEvent(keys)); err != nil {
		b.t.Fatal(err)
	}
}

func (b *browser) do(statements string) { b.t.Helper(); evaluate[bool](b, "{"+statements+"}; true") }

// click waits for an element, and clicks it.
func (b *browser) click(selector string) {
	b.t.Helper()
	b.equals(fmt.Sprintf("(e => (e?.click(), !!e))(document.querySelector(%q))", selector), "true")
}

// point moves the pointer over the first chart, to a fraction of its width.
func (b *browser) point(fraction float64) {
	b.t.Helper()
	b.do(fmt.Sprintf(`const p = document.querySelector(".plot"), box = p.getBoundingClientRect();
		p.dispatchEvent(new PointerEvent("pointermove", {clientX: box.left + %f * box.width}))`, fraction))
}

func (b *browser) fitsAndPicture(name string) {
	b.t.Helper()
	b.equals("document.documentElement.scrollWidth > window.innerWidth", "false")
	b.picture(name)
}

// strokes is an expression that counts the separate lines, or dots, of the first chart.
func strokes(class string) string {
	return fmt.Sprintf(`document.querySelector(".plot .%s")?.getAttribute("d").split("M").length - 1`, class)
}

// The page shows the sensors of a real node, and draws them with their spikes and gaps.
func TestPage_sensors(t *testing.T) {
	b := openBrowser(t, 1000, 900, false)
	c := startNodes(t, 1, func(int, *node) {})
	if _, err := c.adm.CreateTopic(t.Context(), 1, 1, nil, "mqtt"); err != nil {
		t.Fatal(err)
	}
	if err := c.cl.ProduceSync(t.Context(), sampleSite(time.Now())...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	home := "http://" + c.nodes[0].addr.HTTP + "/"
	coldStore := home + "#topic=mqtt&key=zigbee2mqtt/cold+store"
	overview := func(b *browser, picture string) {
		b.shows("#tree", "hall/temperature", "ENERGY.Power", "Online", "contact true", "quiet for 7 h")
		b.fitsAndPicture(picture)
	}
	b.open(home + "#view=topics")
	b.shows("#topics", "KiB", "2 days", "7 days")
	b.open(home + "#view=values")
	overview(b, "values-wide")

	b.do(`document.getElementById("search").focus()`)
	b.press("COLD" + kb.ArrowDown + kb.Enter)
	b.equals("location.href", coldStore)
	b.shows("#key-legend", "mean of each")
	b.shows("#key-age", "every 1 min")
	b.equals(`[...document.querySelectorAll("figcaption bdi")].map(e => e.textContent)`, "temperature,humidity,battery,linkquality")
	b.shows("figure", "to 9.")
	b.equals(strokes("mean"), "2")
	b.point(17.0 / 24)
	b.shows("figure", "no reading")
	b.point(12.0 / 24)
	b.shows("figure:nth-child(2)", "mean of 4, from")
	b.fitsAndPicture("chart-wide")
	b.pictureDownTo("sample-chart", "#charts") // make pictures takes this picture for the README.
	b.resize(390, 844)
	b.fitsAndPicture("chart-phone-light")
	b.resize(1000, 900)
	b.do(`fetch(document.querySelector("#csv :last-child").href).then(r => r.text()).then(csv => window.got = csv)`)
	b.holds("the CSV has the day", "window.got", func(csv string) bool {
		return strings.Contains(csv, "humidity") && strings.Count(csv, "zigbee2mqtt/cold store") > 1300 && strings.Count(csv, "\n") < 1325
	})
	b.do("history.back()")
	b.equals("document.activeElement.dataset.id", "zigbee2mqtt/cold store")

	b.open(home + "#topic=mqtt&key=hall/temperature&range=hour")
	b.shows("#key-legend", "as they were sent")
	b.equals(strokes("mean"), "1")
	b.picture("hour-wide")
	b.open(home + "#topic=mqtt&key=zigbee2mqtt/back+door&range=week")
	b.equals(`document.querySelector(".as-curve .dots")?.getAttribute("d").split("M").length - 1`, "1")
	b.picture("single-wide")

	marked := &kgo.Record{Topic: "mqtt", Key: []byte(markupKey), Value: []byte(markupValue)}
	ahead := &kgo.Record{Topic: "mqtt", Key: []byte("yard lab"), Value: []byte("1"), Timestamp: time.Now().Add(5 * time.Hour)}
	if err := c.cl.ProduceSync(t.Context(), marked, ahead).FirstErr(); err != nil {
		t.Fatal(err)
	}
	b.open(home + "#topic=mqtt&find=lab")
	b.shows("#tree", markupKey, "<i>field</i> 1", "<script>", "clock 5 h ahead")
	b.do(`document.querySelector("#tree a").click()`)
	b.shows("#key", markupKey)
	b.shows("#messages", markupValue)
	b.shows("#charts", "<i>field</i>")
	b.equals(`document.querySelectorAll("main img, main i, main script").length`, "0")

	phone := openBrowser(t, 390, 844, true)
	phone.open(coldStore + "&range=week")
	phone.shows("#key-legend", "mean of each")
	phone.fitsAndPicture("chart-phone")
	phone.resize(1000, 900)
	phone.picture("chart-wide-dark")
	phone.resize(390, 844)
	phone.do(`document.getElementById("back").click()`)
	overview(phone, "values-phone")
}

// A user who may only read a topic finds one of 5,000 keys by keyboard. A chart says when its answer is incomplete or
// fails. Hiding the page ends the read.
func TestPage_manyKeysAndSlowAnswers(t *testing.T) {
	var keys []object
	for i := range 5000 {
		keys = append(keys, object{"key": fmt.Sprintf("floor %d/meter-%d", i/1000, i), "value": "1", "age_ms": 9e6, "quiet": i == 4321})
	}
	var reading atomic.Int32
	lines := make(chan string, 1)
	mux := pageMux()
	mux.HandleFunc("/api/cluster", func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "{}", http.StatusForbidden) })
	mux.HandleFunc("/topics", func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode([]string{"meters"}) })
	mux.HandleFunc("/topics/meters/keys", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(object{"keys": keys, "complete": true})
	})
	mux.HandleFunc("/topics/meters/series", func(w http.ResponseWriter, r *http.Request) {
		reading.Add(1)
		defer reading.Add(-1)
		select {
		case line := <-lines:
			_, _ = fmt.Fprintln(w, line)
		case <-r.Context().Done():
		}
	})
	s := httptest.NewServer(mux)
	t.Cleanup(func() { s.CloseClientConnections(); s.Close() })

	b := openBrowser(t, 1000, 900, true)
	b.open(s.URL)
	b.shows("#tree", "floor 4 1 quiet 1,000 keys")
	b.do(`document.getElementById("search").focus()`)
	b.press(kb.ArrowDown + kb.ArrowDown + kb.ArrowRight + kb.ArrowRight)
	b.equals("document.activeElement.dataset.id", "floor 1/meter-1000")
	b.equals(`document.querySelectorAll(".row").length`, "100")
	b.fitsAndPicture("many-keys-dark")
	b.do(`document.getElementById("quiet").click()`)
	b.shows("#keys-note", "1 of 5,000 keys")
	b.do(`document.querySelector(".row").focus()`)
	b.press(kb.Enter)
	b.shows("#key-name", "floor 4/meter-4321")

	lines <- `{"done":false,"fields":{}}
		{"from":0,"to":86400000,"step_ms":240000,"done":true,"incomplete":"why",` +
		`"first_ms":240000,"last_ms":72000000,"fields":{"value":[[240000,-2,-2,-2,1],[72000000,1,7,3,3]]}}`
	b.shows("#key-note", "incomplete: why")
	b.shows("figure", "-2 to 7", "4 readings")
	b.equals(strokes("dots"), "2")
	b.do(`document.querySelector(".plot").focus()`)
	b.press(kb.ArrowLeft)
	b.shows("figure", "mean of 3, from 1 to 7")

	hide := func(hidden bool, reads int32) {
		b.do(fmt.Sprintf(`Object.defineProperty(document, "hidden", {value: %t, configurable: true});
			document.dispatchEvent(new Event("visibilitychange"))`, hidden))
		b.holds(fmt.Sprint(reads, " reads are under way"), "0", func(string) bool { return reading.Load() == reads })
	}
	b.click("#ranges a")
	b.shows("#key-note", "Reading")
	hide(false, 1)
	hide(true, 0)
	hide(false, 1)
	lines <- `{"error":"the partition has no leader"}`
	b.shows("#key-note", "cannot be read: the partition has no leader")
}
