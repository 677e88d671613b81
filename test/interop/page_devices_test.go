//go:build linux

package interop

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"
)

const markupName = `<img src=x onerror="document.title='taken over'">`

// madeUpSite serves the page over a listing of devices that the test changes.
type madeUpSite struct {
	url string

	mu        sync.Mutex
	devices   []object
	mayChange bool
	refusal   string // the answer to each change, if set
	changes   string // a line for each change that was accepted
}

func madeUpDevice(key, name string, more object) object {
	value := func(field, text, shown, unit string, main bool) object {
		return object{
			"key": key, "field": field, "name": field, "text": text, "shown": shown, "unit": unit, "main": main,
		}
	}
	d := object{
		"id": key, "name": name, "topic": "mqtt", "keys": []string{key}, "room": "", "why": "",
		"last_seen_ms": time.Now().Add(-3 * time.Hour).UnixMilli(), "suggested_ms": 30 * 60e3,
		"watched": true, "watch": "due within 4 h, learned from 9 days",
		"choices": object{"expect_ms": 0, "never_alarm": false, "name": "", "room": ""},
		"values": []object{
			value("humidity", "90.01034918777651", "90", "%", true), value("adr", "1", "1", "", false),
			value("dr", "5", "5", "", false),
		},
	}
	for member, v := range more {
		d[member] = v
	}
	return d
}

// largeSite returns 100 devices, 20 of them late.
func largeSite() []object {
	all := []object{
		madeUpDevice("boiler", "Boiler", object{"dead": true, "old": true, "why": "it is offline"}),
		madeUpDevice("freezer", "Freezer", object{"choices": object{"pinned": true, "name": "", "room": ""}}),
		madeUpDevice("neighbour", "Neighbour", object{"choices": object{"hidden": true, "name": "", "room": ""}}),
		madeUpDevice("alone", markupName, object{"not_heard": true, "last_seen_ms": 0}),
		madeUpDevice("door", "Door", object{
			"room": "Hall", "old": true, "watched": false, "watch": "not watched: it sends only on change",
			"last_seen_ms": time.Now().Add(-6 * 24 * time.Hour).UnixMilli(),
			"values": []object{{
				"key": "door", "field": "contact", "name": "contact", "text": "true", "main": true,
				"shown": "closed", "on": "closed", "off": "open",
			}},
		}),
	}
	for i := range 20 {
		late := object{"late": true, "old": true, "why": "its regular messages have stopped"}
		all = append(all, madeUpDevice(fmt.Sprint("lora/", i), fmt.Sprint("Field ", i), late))
	}
	for i := range 60 {
		room := []string{"Hall", "Kitchen", "Workshop", markupName}[i%4]
		all = append(all, madeUpDevice(fmt.Sprint("zigbee/", i), fmt.Sprint("Sensor ", i), object{"room": room}))
	}
	for i := range 15 {
		all = append(all, madeUpDevice(fmt.Sprint("shellies/", i), fmt.Sprint("shellies/", i), nil))
	}
	return all
}

func serveSite(t *testing.T, devices []object) *madeUpSite {
	site := &madeUpSite{devices: devices, mayChange: true}
	mux := pageMux()
	fixed := func(pattern, body string) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, body) })
	}
	fixed("/api/cluster", `{"well":true,"sentence":"All is well.","more":[],"cluster":"site",
		"nodes":[],"topics":[],"groups":[],"events":[]}`)
	fixed("/topics/mqtt/keys", `{"complete":true,"keys":[{"key":"bare","value":"90.01034918777651","age_ms":5,
		"fields":[{"name":"value","text":"90.01034918777651"}]}]}`)
	fixed("/topics/mqtt/series", `{"from":0,"to":86400000,"step_ms":240000,"done":true,`+
		`"fields":{"contact":[[0,0,0,0,1],[240000,1,1,1,1]],"a":[[0,1,2,1.23456789,2]],"b":[[0,1,2,1,2]]},`+
		`"last":{"contact":[[0,0],[240000,1]]},"increase":{"a":[[0,1]],"b":[[0,1]]},`+
		`"kinds":{"contact":"state","b":"meter"}}`)
	mux.HandleFunc("/devices", site.serveDevices)
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	t.Cleanup(s.CloseClientConnections)
	site.url = s.URL + "/"
	return site
}

func (s *madeUpSite) serveDevices(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // The test fails on a body that is cut short.
	s.mu.Lock()
	defer s.mu.Unlock()
	answer := object{}
	switch {
	case r.Method == http.MethodGet:
		answer = object{"complete": true, "may_change": s.mayChange, "devices": s.devices}
	case s.refusal != "":
		w.WriteHeader(http.StatusBadRequest)
		answer = object{"message": s.refusal}
	default:
		s.changes += fmt.Sprintf("%s %s %s\n", r.Method, r.URL.Query().Get("id"), body)
	}
	_ = json.NewEncoder(w).Encode(answer)
}

func (s *madeUpSite) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

// gets waits until the page has asked for one change, and for no other.
func (s *madeUpSite) gets(t *testing.T, want string) {
	t.Helper()
	eventually(t, want, func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.changes != want+"\n" {
			return fmt.Errorf("the changes are %q", s.changes)
		}
		s.changes = ""
		return nil
	})
}

// poll makes the page read the devices now, and waits until it has drawn them.
func (b *browser) poll() {
	b.t.Helper()
	b.do(`window.polled = false;
		import("./page/devices.js").then(({devices}) => {
			devices.restart();
			addEventListener("devices", () => window.polled = true, {once: true});
			devices.tick(true);
		})`)
	b.equals("window.polled", "true")
}

// fill types a text over that of a field.
func (b *browser) fill(selector, text string) {
	b.t.Helper()
	b.equals(fmt.Sprintf("document.querySelector(%q)?.checkVisibility()", selector), "true")
	b.do(fmt.Sprintf(`const e = document.querySelector(%q); e.focus(); e.select()`, selector))
	b.press(kb.Backspace + text)
}

// listIDs is an expression for the lists of the first screen, from the top.
const listIDs = `[...document.getElementById("lists").children].map(e => e.dataset.id)`

func countOf(selector string) string {
	return fmt.Sprintf("document.querySelectorAll(%q).length", selector)
}

// A hundred devices fit a phone. The folds and the focus outlast an answer of the node, and the folds a reload.
func TestPage_folds(t *testing.T) {
	b := openBrowser(t, 390, 844, false)
	site := serveSite(t, largeSite())
	b.open(site.url)
	b.equals(listIDs,
		"dead,pinned,late,room:"+markupName+",room:Hall,room:Kitchen,room:Workshop,level:shellies,others,hidden")
	b.equals(countOf("#lists li"), "2")
	b.equals(`document.getElementById("lists").getBoundingClientRect().bottom < 844`, "true")
	b.shows("[data-id=late]", "Late 20", "Field 0")
	b.shows("[data-id='room:Kitchen']", "Kitchen 15 Sensor 1 90 %")
	b.shows("[data-id=pinned]", "Freezer 90 % humidity 3 h ago")
	b.equals(countOf("[data-id=pinned] [role=img][title=watched]"), "1")
	b.equals(`document.getElementById("lists").innerText.includes("due within")`, "false")
	b.equals(`document.querySelector("[data-id=pinned] p a").title`, "90.01034918777651")
	b.fitsAndPicture("folds-phone")

	b.do(`document.querySelector("[data-id='room:Hall'] button").focus()`)
	b.press(kb.Enter)
	b.equals(`document.activeElement.ariaExpanded`, "true")
	b.shows("[data-id='mqtt door']", "was closed", "Last seen 6 days ago")
	b.equals(`document.querySelector("[data-id='mqtt door']").innerHTML.includes("watched")`, "false")
	b.press(kb.Tab)
	site.set(func() {
		site.devices = append(site.devices, madeUpDevice("a", "Alarm", object{"room": "Hall"}),
			madeUpDevice("b", "Lamp", object{"room": "Attic"}))
	})
	b.poll()
	b.shows("[data-id='room:Hall']", "Alarm")
	b.equals(`document.activeElement.textContent`, "Door")
	site.set(func() { site.devices[4]["dead"] = true })
	b.poll()
	b.equals(`document.activeElement.closest(".dead")?.dataset.id`, "mqtt door")

	b.open(site.url)
	b.equals(countOf("[data-id='room:Hall'] li"), "16")
	b.equals(countOf("[aria-expanded=true]"), "1")
	b.click("[data-id=others] .fold")
	b.shows("[data-id=others] li", markupName, "Last seen at an unknown time")
	b.equals(countOf("main img"), "0")
	for search, found := range map[string]string{"NEIGH": "1", "kitchen": "15", "lora/": "20"} {
		b.fill("#find-device", search)
		b.equals(countOf("#lists li"), found)
	}

	b.fill("#find-device", "field")
	b.shows("[data-id='mqtt lora/3'] button", "Watch: alarm unless it reports every 30 minutes")
	b.click("[data-id='mqtt lora/3'] button")
	site.gets(t, `PATCH lora/3 {"expect_ms":1800000,"never_alarm":false}`)
	site.set(func() { site.refusal = "the cluster has no leader" })
	b.click("[data-id='mqtt lora/4'] button")
	b.shows("[data-id='mqtt lora/4']", "Nothing was changed: the cluster has no leader.")

	site.set(func() {
		site.devices = site.devices[:8]
		site.mayChange = false
	})
	b.open(site.url)
	b.equals(listIDs, "dead,pinned,late,rest,hidden")
	b.equals(countOf("#lists li"), "7")
	b.equals(countOf("#lists li button"), "0")
	b.click("[data-id=late] a")
	b.shows("#key-facts", "This device is late", "Last seen")
	b.equals(`[...document.querySelectorAll("#key :is(.watch, summary)")].some(e => e.checkVisibility())`, "false")
}

// The form sends each choice alone, and keeps what the owner is typing.
func TestPage_choices(t *testing.T) {
	b := openBrowser(t, 390, 844, true)
	site := serveSite(t, largeSite())
	b.open(site.url + "#topic=mqtt&key=zigbee/1&device=zigbee/1")
	b.shows("#device", "Watched: due within 4 h")
	b.click("#choices summary")
	b.equals(`[...document.getElementById("rooms").options].map(o => o.value)`, markupName+",Hall,Kitchen,Workshop")
	saves := func(body string) {
		t.Helper()
		b.click("#save")
		site.gets(t, "PATCH zigbee/1 "+body)
		b.shows("#choices-note", "Saved.")
	}

	b.fill("[name=label]", "Sink")
	site.set(func() { site.devices[26]["choices"] = object{"name": "Tap", "room": ""} })
	b.poll()
	b.equals(`document.activeElement.value`, "Sink")
	site.set(func() { site.devices[26]["choices"] = object{"name": "Sink", "room": ""} })
	b.poll()
	saves(`{"name":"Sink"}`)
	b.poll()
	b.fill("[name=amount]", "1.5")
	saves(`{"expect_ms":90000,"never_alarm":false}`)
	b.fitsAndPicture("choices-dark-phone")
	b.click("[value=never]")
	saves(`{"expect_ms":0,"never_alarm":true}`)
	b.click("[value=automatic]")
	saves(`{"expect_ms":0,"never_alarm":false}`)
	b.fill("[name=room]", "Bath")
	saves(`{"room":"Bath"}`)
	b.click("[name=pinned]")
	saves(`{"pinned":true}`)
	b.click("[name=hide]")
	saves(`{"hidden":true}`)
	for _, box := range []string{"0", "2", "1"} {
		b.click("[name=main][value='" + box + "']")
	}
	saves(`{"main":[{"key":"zigbee/1","field":"dr"},{"key":"zigbee/1","field":"adr"}]}`)

	b.fill("[name=amount]", "0")
	b.click("#save")
	b.shows("#choices-note", "must be above 0")
	site.set(func() { site.refusal = "the time is <b>too short</b>" })
	b.fill("[name=amount]", "0.001"+kb.Enter)
	b.shows("#choices-note", "Nothing was changed: the time is <b>too short</b>.")
	b.equals(`document.activeElement.value`, "0.001")

	site.set(func() { site.refusal = "" })
	b.do("window.confirm = () => true")
	b.click("#forget")
	site.gets(t, "DELETE zigbee/1 ")
	b.equals("location.hash", "#view=devices")
}

// Charts take their words and their meters from the listing, and numbers are rounded.
func TestPage_wordsAndNumbers(t *testing.T) {
	b := openBrowser(t, 1000, 844, false)
	meters := madeUpDevice("meters", "Meters", object{"values": []object{
		{"key": "meters", "field": "a", "name": "Water", "state_class": "total_increasing"},
		{"key": "meters", "field": "b", "name": "Level", "state_class": "measurement"},
	}})
	site := serveSite(t, append(largeSite(), meters))
	b.open(site.url + "#topic=mqtt&key=door")
	b.equals(`[...document.querySelectorAll(".as-state .y")].map(e => e.textContent)`, "open,closed")
	b.point(0)
	b.equals(`document.querySelector(".as-state b").textContent`, "open")

	b.open(site.url + "#topic=mqtt&key=meters&range=year")
	b.equals(`[...document.querySelectorAll(".as-use bdi")].map(e => e.textContent)`, "Water, use each day")
	b.point(0)
	b.equals(`(e => [e.textContent, e.title])(document.querySelector(".as-curve b"))`, "1.23,1.23456789")
	b.shows("#csv", "hours", "days", "months", "stored messages")

	b.open(site.url + "#topic=mqtt")
	b.equals(`(e => [e?.textContent, e?.title])(document.querySelector("#tree b"))`, "90.0,90.01034918777651")
}
