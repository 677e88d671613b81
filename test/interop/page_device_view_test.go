//go:build linux

package interop

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"
)

// edgeOf returns the top or the bottom of the first element that a selector finds.
func (b *browser) edgeOf(selector, edge string) float64 {
	b.t.Helper()
	return evaluate[float64](b, fmt.Sprintf("document.querySelector(%q).getBoundingClientRect().%s", selector, edge))
}

// crowdedDeviceView returns the address of a dead device with a long name and many keys, below a long headline.
func crowdedDeviceView(t *testing.T) string {
	keys := []string{"bare"}
	for i := range 6 {
		keys = append(keys, fmt.Sprint("shellies/heat-pump/emeter/", i))
	}
	dead := object{"dead": true, "old": true, "why": "shellies/heat-pump/online says that it is offline", "keys": keys}
	site := serveSite(t, []object{madeUpDevice("bare", "The heat pump behind the garage of the northern house", dead)})
	behind, err := url.Parse(site.url)
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/", httputil.NewSingleHostReverseProxy(behind))
	mux.Handle("/api/cluster", serveJSON(object{"cluster": "home", "more": []string{"pi2 is away."},
		"sentence": "pi3 has been away for less than a minute, and 2 partitions have no leader. Start pi3 again.",
		"nodes":    []object{}, "topics": []object{}, "groups": []object{}, "events": []object{}}))
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	return s.URL + "/#topic=mqtt&key=bare&device=bare"
}

func TestPage_aDevicesViewOpensWithItsChart(t *testing.T) {
	const width, height, lowestStart = 390, 844, 330
	b := openBrowser(t, width, height, false)
	b.open(crowdedDeviceView(t))
	b.shows("#further", "What to do")
	b.shows("#key-dead", "says that it is offline")
	b.shows("#key-value", "90")
	b.equals(countOf("figure"), "4")
	b.fitsAndPicture("crowded-device")

	top, bottom := b.edgeOf("figure", "top"), b.edgeOf("figure", "bottom")
	t.Logf("the first chart reaches from pixel %.0f to %.0f", top, bottom)
	if top >= lowestStart || bottom > height {
		t.Error("the first chart is too far down")
	}
	if b.edgeOf("#key-dead", "bottom") > height {
		t.Error("the first screen does not say that the device is dead")
	}
	for _, width := range []int{width, 1280} {
		b.resize(width, height)
		for _, follower := range []string{"#csv", "#choices"} {
			if b.edgeOf(follower, "top") < b.edgeOf("figure:last-child", "bottom") {
				t.Errorf("at a width of %d, %s does not follow the charts", width, follower)
			}
		}
	}

	b.do(`location.hash = "#topic=mqtt&key=another"`)
	b.equals(textsOf("#key-dead, #key-doubt"), "|")
}

// heldCharts holds the page's requests for charts until release is called.
const heldCharts = `
	const realFetch = fetch, released = new Promise(resolve => window.release = resolve);
	window.fetch = async (url, options) => {
		const body = String(url).includes("/series") && await released;
		return body ? new Response(body) : realFetch(url, options);
	};`

// tappable has the boxes of all that a finger or the tab key reaches in a key's view, in the order of the source.
const tappable = `[...document.querySelectorAll("#key :is(a, button, summary, [tabindex='0'])")]
	.filter(e => e.checkVisibility()).map(e => e.getBoundingClientRect())`

// openHeldView opens the view of a device with two keys on a phone. The charts wait for release.
func openHeldView(t *testing.T, state object) (*browser, *madeUpSite) {
	b := openBrowser(t, 390, 844, false)
	state["keys"] = []string{"bare", "sibling"}
	site := serveSite(t, []object{madeUpDevice("bare", "Pump", state)})
	b.open(site.url)
	b.shows("#lists", "Pump")
	b.do(heldCharts + `location.hash = "#topic=mqtt&key=bare&device=bare"`)
	b.shows("#key-note", "Reading")
	b.equals(countOf("#key-value b")+" > 0", "true")
	return b, site
}

func TestPage_theChartsArrivalMovesNothingTappable(t *testing.T) {
	b, _ := openHeldView(t, object{})
	b.shows("#key-now", "ago", "90")
	b.do("window.before = " + tappable + "; release()")
	b.shows("#siblings", "sibling")
	b.equals(countOf("figure"), "4")
	b.fitsAndPicture("device")
	b.equals(tappable+".slice(0, before.length).every((box, i) => box.top === before[i].top)", "true")
	t.Log("The tab key follows the screen.")
	b.equals(tappable+".every((box, i, all) => !i || box.top >= all[i - 1].top)", "true")
}

func TestPage_aLateDevicesWatchButtonIsAtItsWarning(t *testing.T) {
	b, site := openHeldView(t, object{"late": true, "old": true, "why": "silent for 3 h, usually every 30 min"})
	b.do("release()")
	b.equals(countOf("figure"), "4")
	b.fitsAndPicture("late-device")
	if top := b.edgeOf("figure", "top"); top >= 330 || b.edgeOf("#key .watch", "bottom") > top {
		t.Errorf("the first chart begins at pixel %.0f, too far down or above the button", top)
	}
	site.set(func() { site.refusal = "the cluster has no leader" })
	b.click("#key .watch")
	b.shows("#key-facts", "This device is late", "Nothing was changed: the cluster has no leader.")
}

func TestPage_aViewWithoutChartsSaysWhyBelowTheSpans(t *testing.T) {
	for answer, note := range map[string]string{
		`{"done":true,"fields":{}}`: "No readings in this range.",
		`{"error":"no leader"}`:     "The charts cannot be read: no leader.",
	} {
		b, _ := openHeldView(t, object{})
		b.do(fmt.Sprintf("release(%q)", answer))
		b.shows("#key-note", note)
		b.equals(`document.getElementById("choices").checkVisibility()`, "true")
		if distance := b.edgeOf("#key-note", "top") - b.edgeOf("#ranges", "bottom"); distance > 16 {
			t.Errorf("%q is %.0f pixels below the spans", note, distance)
		}
	}
}

// badAxes draws curves from 2 ms to 30 years long and bars of whole days, each from several starts. The script returns
// the axes that have fewer than two different labels, or labels that touch each other or leave the chart's frame.
const badAxes = `import("./page/chart.js").then(({Chart}) => {
	const day = 86400e3, bad = [];
	const look = (kind, from, length) => {
		const chart = new Chart(kind, () => {});
		document.querySelector("main").replaceChildren(chart.figure);
		chart.describe("value", {});
		chart.draw([{start: from, least: 1, most: 1, mean: 1, count: 1}], {from, to: from + length, step: 0});
		const labels = [...chart.figure.querySelectorAll(".x")], texts = labels.map(e => e.textContent);
		const frame = chart.figure.getBoundingClientRect(), boxes = labels.map(e => e.getBoundingClientRect());
		const isCrowded = boxes.some((box, i) => box.left < (boxes[i - 1]?.right ?? frame.left));
		const isCut = boxes.at(-1)?.right > frame.right;
		if (new Set(texts).size < 2 || isCrowded || isCut) bad.push(kind + " of " + length + " ms: " + texts);
	};
	for (let start = 0; start < 8; start++) {
		const from = +new Date(2026, 2, 3) + start * 271234567;
		for (let length = 2; length < 11000 * day; length = Math.ceil(length * 1.1)) look("curve", from, length);
		for (let days = 1; days < 40; days++) look("use", +new Date(2026, 2, 3 + start), days * day);
	}
	window.bad = bad.join("\n");
})`

func TestPage_aTimeAxisHasTwoLabelsOrMore(t *testing.T) {
	b := openBrowser(t, 390, 844, false)
	mux := http.NewServeMux()
	mux.Handle("/page/", pageMux())
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprint(w, `<!doctype html><link rel="stylesheet" href="page/style.css"><main></main>`)
	})
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	b.open(s.URL)
	b.do(badAxes)
	b.equals("typeof window.bad", "string")
	if bad := evaluate[string](b, "window.bad"); bad != "" {
		t.Error(bad)
	}
}
