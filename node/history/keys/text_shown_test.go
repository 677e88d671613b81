package keys

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"edged/record"
)

func TestShownText_findsWhatIsCopiedFromThePageAndMarksIt(t *testing.T) {
	pad := strings.Repeat("ü", 20_000)
	near := strings.Repeat("ü", contextBytes/2)
	for _, c := range []struct{ text, value, want string }{
		{`  "status": "LEAK detected"`, `{"status":"LEAK detected"}`, `value {<"status":"LEAK detected">}`},
		{`0,⏎  "a": [⏎    1⏎  ]`, "{\"n\": 0,\n\t\"a\" : [1]}", "value {\"n\": <0,\n\t\"a\" : [1]>}"},
		{`"a": {}, "b": 2`, `{"a":{ },"b":2}`, `value {<"a":{ },"b":2>}`},
		{`"a": "tür"`, `{"a":"T\u00fcr"}`, `value {<"a":"T\u00fcr">}`},
		{`"a": "\u001b[0m\"\n"`, `{"a":"\u001b[0m\"\n"}`, `value {<"a":"\u001b[0m\"\n">}`},
		{`"a": "\u200e"`, "{\"a\":\"\u200e\"}", "value {<\"a\":\"\u200e\">}"},
		{`boom()⏎Error`, "  boom()\nError: bad", "value   <boom()\nError>: bad"},
		{`OK\u000d⏎DONE`, "OK\r\nDONE", "value <OK\r\nDONE>"},
		{`21\u00a0°C`, "21\u00a0°C", "value <21\u00a0°C>"},
		{"⏎", "press ⏎", "value press <⏎>"},
		{"leak", pad + "LEAK" + pad, "value …" + near + "<LEAK>" + near + "…"},
		{"tür", `die T\u00fcr`, `value die <T\u00fcr>`},
		{"T\ufffdr", "T\xfcr offen", "value <T\xfcr> offen"},
		{"\ufffdr", "T\xfcr", "value T<\xfcr>"},
		{"trace: 7f", "1", "header <trace: 7f>3"},
		{"all", "1", "key h<all>"},
		{"is on", "prison", " <>"},
		{"leak", "le ak", " <>"},
	} {
		text, err := NewShownText(c.text)
		if err != nil {
			t.Fatal(err)
		}
		r := &record.Record{Key: []byte("hall"), Value: []byte(c.value)}
		r.Headers = []record.Header{{Key: "trace", Value: []byte("7f3")}}
		e := text.Excerpt(r)
		if got := e.Part + " " + e.Before + "<" + e.Match + ">" + e.After; got != c.want {
			t.Errorf("%q gives %q, want %q", c.text, got, c.want)
		}
	}
}

func TestShownText_forgivesOnlyTheWhiteSpaceThatThePageAdds(t *testing.T) {
	for _, c := range []struct{ text, value string }{
		{"id 1 ", "id 12 ok"}, {"id 1 ", `{"note":"id 12 ok"}`}, {" on", "prison"}, {" on", `["prison"]`},
		{"1,5", "[1, 5]"}, {"1, 5", "1,5 Grad"}, {"1, 5", `["1,5"]`}, {"1, 5", "[1,5"},
		{"12:30", "time 12: 30"}, {"12: 30", `{"at":"12:30"}`},
		{"a b", "a  b"}, {"a b", "a\nb"}, {"a⏎b", `["a b"]`}, {`\u0041`, "A"},
	} {
		text, err := NewShownText(c.text)
		if err != nil {
			t.Fatal(err)
		}
		if (Selection{Contains: text}).Selects(&record.Record{Value: []byte(c.value)}) {
			t.Errorf("%q finds %q", c.text, c.value)
		}
	}
}

// Package json indents as the page does, up to the page's deepest level.
func FuzzShownText(f *testing.F) {
	f.Add(`{"a":[1,{ },[]],"b":{"c":"x, \"y\": [z]\\"}} `, uint16(3), uint16(40))
	f.Add(`{ }`, uint16(0), uint16(2))
	f.Add(`{"a" : 1}`, uint16(4), uint16(4))
	f.Fuzz(func(t *testing.T, value string, from, length uint16) {
		var indented bytes.Buffer
		isJSON := json.Indent(&indented, []byte(value), "", indentation) == nil
		shown := []rune(value)
		if isJSON && !strings.Contains(indented.String(), deepestLine) {
			shown = []rune(strings.TrimSpace(indented.String()))
		}
		shown = shown[min(int(from), len(shown)):]
		copied := string(shown[:min(int(length), len(shown), MaxTextBytes)])
		text, err := NewShownText(copied)
		if err != nil {
			t.Fatal(err)
		}
		if text != nil && utf8.ValidString(value) && text.Excerpt(&record.Record{Value: []byte(value)}).Part == "" {
			t.Errorf("%q is not found in %q", copied, value)
		}
	})
}

func TestText_ofAProgramIsExactAndLeavesHeadersOut(t *testing.T) {
	r := &record.Record{Value: []byte(`{"a": 1}`), Headers: []record.Header{{Key: "trace"}}}
	for _, text := range []string{`"a":1`, "trace"} {
		if (Selection{Contains: mustText(t, text)}).Selects(r) {
			t.Errorf("%q is found", text)
		}
	}
}
