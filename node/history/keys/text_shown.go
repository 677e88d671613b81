package keys

import (
	"encoding/json"
	"regexp"
	"sort"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"edged/record"
)

// This file finds a text that a reader has copied from the status page. A record has such a text if the text is in its
// stored bytes, or in what the page shows of those bytes:
//
//	stored          shown
//	{"a":1}         {"a": 1}, on indented lines
//	a line break    ⏎, in a row and in the search field
//	U+200E          \u200e, as every character that cannot be seen or copied
//	the byte 0xFC   U+FFFD
//	a header        key: value

const (
	// maxShownBytes bounds a text of the page, which indentation and escapes make longer than the stored text.
	maxShownBytes = 4 * MaxTextBytes
	// maxMatchBytes is how far before its end the start of a match is sought. Only escapes make a match longer.
	maxMatchBytes = maxShownBytes * unitBytes
	// contextBytes is how much an Excerpt has on each side of its match.
	contextBytes = 40
	// shownLineBreak stands for a line break where the page has only a single line.
	shownLineBreak = '⏎'
)

// shown is what a Text needs to find the page's forms of a record.
type shown struct {
	// unescaped is the text with the page's escapes undone. The field is nil if the text has none.
	unescaped *Text
	// layout is nil if the page's white space in JSON cannot matter to the text.
	layout *layout
}

// NewShownText is NewText for a text as the page shows it. Such a text is also found in headers.
func NewShownText(text string) (*Text, error) {
	if err := checkText(text, maxShownBytes); err != nil || text == "" {
		return nil, err
	}
	t := newShownText(text)
	// An escape may also be stored as it is shown, so the text is sought in both ways.
	if unescaped := unitEscape.ReplaceAllStringFunc(text, unescapeInvisible); unescaped != text {
		t.shown.unescaped = newShownText(unescaped)
	}
	return t, nil
}

func newShownText(text string) *Text {
	t := newText(text, shownLetterOf)
	t.shown = &shown{layout: layoutOf(text)}
	return t
}

func shownLetterOf(r rune) letter {
	switch r {
	case utf8.RuneError:
		return letter{r, r, r, invalidByte}
	case shownLineBreak:
		return letter{r, r, r, '\n'}
	}
	return letterOf(r)
}

var unitEscape = regexp.MustCompile(`\\u[0-9a-f]{4}`)

// unescapeInvisible returns the character of an escape that the page may have written, and any other escape unchanged.
func unescapeInvisible(escape string) string {
	r, _ := escapedUnit([]byte(escape))
	if unicode.IsPrint(r) || utf16.IsSurrogate(r) {
		return escape
	}
	return string(r)
}

// searchesHeaders reports whether the text is sought in headers too. t may be nil.
func (t *Text) searchesHeaders() bool { return t != nil && t.shown != nil }

// match is a place in a part of a record. Its zero value means that the record lacks the text.
type match struct {
	part string // part is "key", "value" or "header".
	data []byte
	// start is known only if text is nil. Otherwise begin seeks the start, because only an Excerpt needs that work.
	start, end int
	text       *Text
}

func (m match) begin() int {
	if m.text == nil {
		return m.start
	}
	hasText := func(length int) bool { return m.text.In(m.data[m.end-length : m.end]) }
	return m.end - sort.Search(min(m.end, maxMatchBytes), hasText)
}

// matchIn returns the first match in a record.
func (t *Text) matchIn(r *record.Record) match {
	if end := t.endIn(r.Key); end > 0 {
		return match{part: "key", data: r.Key, end: end, text: t}
	}
	if end := t.endIn(r.Value); end > 0 {
		return match{part: "value", data: r.Value, end: end, text: t}
	}
	if t.shown == nil {
		return match{}
	}
	if l := t.shown.layout; l != nil && l.mayShow(r.Value) && json.Valid(r.Value) {
		if start, end := t.rangeInLayout(r.Value); end > 0 {
			return match{part: "value", data: r.Value, start: start, end: end}
		}
	}
	var line []byte
	for _, h := range r.Headers {
		line = append(line[:0], h.Key...)
		line = append(line, ": "...)
		line = append(line, h.Value...)
		if end := t.endIn(line); end > 0 {
			return match{part: "header", data: line, end: end, text: t}
		}
	}
	if t.shown.unescaped != nil {
		return t.shown.unescaped.matchIn(r)
	}
	return match{}
}

// Excerpt is a match with the text around it. An ellipsis stands for more text.
type Excerpt struct {
	// Part is "key", "value" or "header".
	Part   string `json:"part"`
	Before string `json:"before"`
	Match  string `json:"match"`
	After  string `json:"after"`
}

// Excerpt returns the first match in a record, or the zero value if there is none.
func (t *Text) Excerpt(r *record.Record) Excerpt {
	m := t.matchIn(r)
	data, start, end := m.data, m.begin(), m.end
	from := runeStart(data, max(start-contextBytes, 0))
	to := max(runeStart(data, min(end+contextBytes, len(data))), end)
	e := Excerpt{m.part, string(data[from:start]), string(data[start:end]), string(data[end:to])}
	if from > 0 {
		e.Before = "…" + e.Before
	}
	if to < len(data) {
		e.After += "…"
	}
	return e
}

// runeStart moves an index back to the start of its character.
func runeStart(data []byte, i int) int {
	least := max(i-(utf8.UTFMax-1), 0)
	for i > least && i < len(data) && !utf8.RuneStart(data[i]) {
		i--
	}
	return i
}
