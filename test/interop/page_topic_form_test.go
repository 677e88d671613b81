//go:build linux

package interop

import (
	"fmt"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

func TestPage_aPhoneKeepsItsPlaceInAList(t *testing.T) {
	p := openTopicPage(t)
	p.writeNumbered(0, "order", 120)
	p.open(p.url + "&contains=order")
	p.shows(recordsNote, "50 records")
	p.do(`const row = document.querySelectorAll("#records summary")[40]; row.scrollIntoView(); row.click()`)
	p.shows("#records [open]", "Link to this record")
	place := evaluate[string](p.browser, "String(scrollY)")
	p.click("#records a")
	p.equals(countOf(recordRows), "1")
	p.do("history.back()")
	p.equals(countOf(recordRows), "50")
	p.equals("scrollY", place)
	p.shows("#records [open] dl", "order-79.")

	p.do(`scrollTo(0, document.body.scrollHeight)`)
	p.fitsAndPicture("list-end-phone")
	p.click("#records + .bar button")
	p.shows(recordRows, "order-69.")
	p.equals(`(top => top >= 0 && top < innerHeight)(document.getElementById("records").getBoundingClientRect().top)`,
		"true")
}

func TestPage_aTopicsFormSaysWhatHappens(t *testing.T) {
	p := openTopicPage(t)
	p.writeNumbered(0, "order", 3)
	for fields, why := range map[string]string{
		`{filter: "a/#/b"}`:        "key is invalid",
		`{text: "x".repeat(2000)}`: "the text has 2000 bytes",
		`{text: "x", since: "2027-01-02T00:00", until: "2027-01-01T00:00"}`: "The times are swapped",
		`{start: "offset", offset: "9"}`:                                    "The log ends before offset 9.",
	} {
		p.visit(p.url)
		p.shows(recordsNote, "3 records")
		p.submit(fields)
		p.shows(recordsNote, why)
		p.equals(`document.getElementById("follow").getAttribute("aria-pressed")`, "false")
	}

	p.visit(p.url) // A text that is left in the form would disable the field Time.
	p.shows(recordsNote, "3 records")
	p.submit(`{start: "time", time: "12026-01-01T00:00"}`)
	p.equals(`document.querySelector("[name=time]").validity.rangeOverflow`, "true")

	berlin := emulation.SetTimezoneOverrideParams{TimezoneID: "Europe/Berlin"}
	_, err := chromedp.Call(p.ctx, emulation.SetTimezoneOverride, berlin)
	p.must(err)
	const repeatedHour = "2025-10-26T01:30:00Z"
	p.visit(p.url + "&start=time&time=" + repeatedHour)
	p.shows(recordsNote, "3 records")
	p.submit(`{partition: "0"}`)
	const address = `new URLSearchParams(location.hash.slice(1))`
	p.equals(address+`.get("partition") + " " + `+address+`.get("time")`, "0 "+repeatedHour)
}

func TestPage_followingSaysThatItsTopicWasMadeAgain(t *testing.T) {
	b := openBrowser(t, 1000, 900, false)
	c := startNodes(t, 1, func(int, *node) {})
	fill := func(name string) topicPage {
		p := pageOfOrders(b, c.nodes[0])
		_, err := c.adm.CreateTopic(t.Context(), 1, 1, nil, "orders")
		p.must(err)
		p.writeNumbered(0, name, 1)
		return p
	}
	p := fill("old")
	p.open(p.url)
	p.shows(recordRows, "old-0.")
	_, err := c.adm.DeleteTopic(t.Context(), "orders")
	p.must(err)
	fill("new")
	p.shows(recordRows, "new-0.")
	p.shows(recordsNote, "The topic was deleted and made again. 1 record")
}

func TestPage_aFilterOfTopicsStaysWhileItFilters(t *testing.T) {
	b := openBrowser(t, 1000, 900, false)
	c := startNodes(t, 1, func(int, *node) {})
	var names []string
	for i := range 21 {
		names = append(names, fmt.Sprintf("topic-%02d", i))
	}
	if _, err := c.adm.CreateTopics(t.Context(), 1, 1, nil, names...); err != nil {
		t.Fatal(err)
	}
	b.open("http://" + c.nodes[0].addr.HTTP + "/#view=topics")
	b.fill("#find", names[7])
	b.equals(countOf("#topics tr"), "1")
	if _, err := c.adm.DeleteTopic(t.Context(), names[7]); err != nil {
		t.Fatal(err)
	}
	b.shows("#shown", "No topic is found.")
	b.fill("#find", "")
	b.equals(countOf("#topics tr"), "20")
}
