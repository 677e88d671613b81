//go:build linux

package interop

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	recordsNote = "#records-note"
	recordRows  = "#records details"
	// shownPlaces is an expression for the rows of the list, as "partition/offset" with spaces between them.
	shownPlaces = `[...document.querySelectorAll("#records summary")]
		.map(row => row.children[0].textContent + "/" + row.children[1].textContent).join(" ")`
)

// edit runs a command of the browser's menu Edit, such as copy.
func (b *browser) edit(command string) {
	b.t.Helper()
	key := input.DispatchKeyEventParams{Type: "keyDown", Commands: []string{command}}
	if _, err := chromedp.Call(b.ctx, input.DispatchKeyEvent, key); err != nil {
		b.t.Fatal(err)
	}
}

// visit loads an address afresh, as a bookmark does.
func (b *browser) visit(url string) {
	b.t.Helper()
	b.open("about:blank")
	b.open(url)
}

// searchCopyOf pastes the text of an element into the field Text of the whole topic, and presses Enter.
func (p topicPage) searchCopyOf(element string) {
	p.t.Helper()
	p.equals(element+" !== undefined", "true")
	p.do("getSelection().selectAllChildren(" + element + ")")
	p.edit("copy")
	p.visit(p.url)
	p.shows(recordsNote, "newest first")
	p.do(`document.querySelector("[name=text]").focus()`)
	p.edit("paste")
	p.press(kb.Enter)
	p.shows(recordsNote, "The search is complete.")
}

func TestPage_aSearchFindsEachValueThatIsCopiedFromItsRecord(t *testing.T) {
	p := openTopicPage(t)
	values := []string{
		"Traceback (most recent call last):\n  File \"a.py\", line 3\n    boom()\nValueError: bad value\nsecond line",
		"OK\r\nDONE", "21\u00a0°C", "left\u200eright", "INFO  started", "make \\\n\tall",
		`{"log":"\u001b[31m\"red\"\n", "in":{"list":[1,{ },[]],"room":"K\u00fcche"}}`,
		strings.Repeat("[", 17) + "1" + strings.Repeat("]", 17),
	}
	for _, value := range values {
		p.write(kgo.StringRecord(value))
	}
	p.write(kgo.StringRecord("OK DONE, 21 °C, leftright, INFO started"))
	const shownValue = `[...document.querySelectorAll("#records dt")].find(e => e.textContent === "Value")?.nextSibling`
	for offset := range values {
		p.visit(fmt.Sprint(p.url, "&partition=0&record=", offset))
		p.searchCopyOf(shownValue)
		p.equals(shownPlaces, fmt.Sprint("0/", offset))
	}

	t.Log("A row shows its spaces and line breaks too.")
	for _, offset := range []int{1, 4} {
		p.visit(fmt.Sprint(p.url, "&partition=0&record=", offset))
		p.searchCopyOf(`document.querySelectorAll("#records code")[0]`)
		p.equals(shownPlaces, fmt.Sprint("0/", offset))
	}
}

func TestPage_aSearchFindsNoRecordThatLacksTheText(t *testing.T) {
	p := openTopicPage(t)
	for _, value := range []string{
		"id 1 ok", "id 12 ok", "light on", "prison", "1,5 Grad", "[1, 5]", "at 12:30", "time 12: 30", `{"a":1,"b":2}`,
	} {
		p.write(kgo.StringRecord(value))
	}
	p.open(p.url)
	p.shows(recordsNote, "9 records")
	for text, want := range map[string]string{
		"id 1 ": "0/0", " on": "0/2", "1,5": "0/4", "12:30": "0/6", `"a": 1, "b": 2`: "0/8",
	} {
		p.submit(fmt.Sprintf("{text: %q}", text))
		p.shows(recordsNote, "The search is complete.")
		p.equals(shownPlaces, want)
	}
}

func TestPage_aLargeCompressedRecordOpensAndRaisesNoFinding(t *testing.T) {
	p := openTopicPage(t)
	value := `{"first":1,"pad":"` + strings.Repeat("€", 2<<20) + `","last":2}`
	large := &kgo.Record{Key: []byte("cam"), Value: []byte(value), Headers: []kgo.RecordHeader{{Key: "by"}}}
	producer := p.client(kgo.ProducerBatchCompression(kgo.GzipCompression()), kgo.ProducerBatchMaxBytes(16<<20))
	p.must(producer.ProduceSync(t.Context(), large).FirstErr())
	p.open(p.url)
	p.shows(recordRows, "cam", `{"first":1,"pad":"€€`)
	p.click("#records summary")
	p.shows("#records dl", "by: null", `{"first":1,"pad":"€€`, "6.0 MiB, cut here at 1.0 MiB")

	p.submit(`{text: "first"}`)
	p.equals(textsOf("mark"), "first")
	p.submit(`{text: "last"}`)
	p.shows(recordsNote, "Not all records were searched.", "cannot be read whole: offset 0 of partition 0.")

	// The node reports in order. So once a program's read shows in the events, a report of the page would show too.
	p.do(`window.skips = async () => (await (await fetch("api/cluster")).json()).events
		.filter(e => e.text.includes("skipped")).map(e => e.text)`)
	p.must(producer.ProduceSync(t.Context(), &kgo.Record{Partition: 1, Value: []byte(value)}).FirstErr())
	p.shows("#sentence", "The node is well")
	p.do(`fetch("topics/orders/records?partition=1&contains=last&from=earliest")`)
	p.equals(`(skips().then(texts => window.got = texts), window.got?.some(t => t.includes("orders/1")))`, "true")
	p.equals(`got.some(t => t.includes("orders/0"))`, "false")
}
