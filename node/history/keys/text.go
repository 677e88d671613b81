package keys

import (
	"bytes"
	"errors"
	"fmt"
	"unicode"
	"unicode/utf8"
)

// MaxTextBytes bounds the text of a search.
const MaxTextBytes = 256

// invalidByte stands for a byte that is not UTF-8. Such a byte equals no character of a text, not even U+FFFD.
const invalidByte rune = -1

// Text finds a substring whatever its letter case, by Unicode's simple case folding: Ü is ü, but ß is not ss. The
// algorithm is Knuth-Morris-Pratt, so no value makes a search slower than linear. Text is safe for concurrent use.
type Text struct {
	letters []letter
	// fallback has, for each i, the length of the longest proper prefix of letters[:i+1] that is also its suffix.
	fallback []int
	// begins is true for the bytes with which a match can begin.
	begins [256]bool
	// lowBytes is true for the lowest byte of the code point of each letter.
	lowBytes [256]bool
	// shown is nil unless the text is of NewShownText.
	shown *shown
}

// letter has a character in all its cases. Unicode gives a character at most four, and fewer cases are repeated.
type letter [4]rune

func letterOf(r rune) (l letter) {
	for i := range l {
		l[i] = r
		r = unicode.SimpleFold(r)
	}
	return l
}

func (l *letter) is(r rune) bool { return r == l[0] || r == l[1] || r == l[2] || r == l[3] }

// NewText returns a Query.Contains, which is nil for an empty text. An error is worded to follow a parameter's name.
func NewText(text string) (*Text, error) {
	if err := checkText(text, MaxTextBytes); err != nil || text == "" {
		return nil, err
	}
	return newText(text, letterOf), nil
}

func checkText(text string, maxBytes int) error {
	switch {
	case len(text) > maxBytes:
		return fmt.Errorf("has %d bytes; give a text of at most %d", len(text), maxBytes)
	case !utf8.ValidString(text):
		return errors.New("is not UTF-8; give the text in that encoding")
	}
	return nil
}

// newText takes a text that is not empty. meanings returns the characters that a character of the text finds.
func newText(text string, meanings func(rune) letter) *Text {
	t := new(Text)
	matched := 0
	for i, r := range text {
		if i > 0 {
			matched = t.advance(matched, r)
		}
		t.letters = append(t.letters, meanings(r))
		t.fallback = append(t.fallback, matched)
		for _, variant := range meanings(r) {
			t.lowBytes[byte(variant)] = true
		}
	}
	for _, r := range t.letters[0] {
		t.begins[string(r)[0]] = true
	}
	if t.letters[0].is(invalidByte) {
		for b := utf8.RuneSelf; b < len(t.begins); b++ {
			t.begins[b] = true
		}
	}
	return t
}

// advance returns how many letters match after a further character.
func (t *Text) advance(matched int, r rune) int {
	for !t.letters[matched].is(r) {
		if matched == 0 {
			return 0
		}
		matched = t.fallback[matched-1]
	}
	return matched + 1
}

// In reports whether data has the text, as it is stored or with JSON's escapes decoded. The data may be binary. In
// allocates nothing.
func (t *Text) In(data []byte) bool { return t.endIn(data) > 0 }

// endIn returns the index behind a match, or 0 if there is none.
func (t *Text) endIn(data []byte) int {
	end := t.endInStored(data)
	if end == 0 && t.hasEscapedLetter(data) {
		return t.endInUnescaped(data)
	}
	return end
}

// hasEscapedLetter reports whether an escape in data may stand for a letter of the text. Only then can the decoded
// data have a match that the stored data lacks.
func (t *Text) hasEscapedLetter(data []byte) bool {
	for {
		at := bytes.IndexByte(data, backslash)
		if at < 0 {
			return false
		}
		r, size := decodeUnescaped(data[at:])
		if t.lowBytes[byte(r)] {
			return true
		}
		data = data[at+size:]
	}
}

func (t *Text) endInUnescaped(data []byte) int {
	matched := 0
	for i := 0; i < len(data); {
		if matched == 0 && !t.begins[data[i]] && data[i] != backslash {
			i++
			continue
		}
		r, size := decodeUnescaped(data[i:])
		matched = t.advance(matched, r)
		if matched == len(t.letters) {
			return i + size
		}
		i += size
	}
	return 0
}

func (t *Text) endInStored(data []byte) int {
	matched := 0
	for i := 0; i < len(data); {
		if matched == 0 && !t.begins[data[i]] {
			i++
			continue
		}
		r, size := utf8.DecodeRune(data[i:])
		if r == utf8.RuneError && size == 1 {
			r = invalidByte
		}
		matched = t.advance(matched, r)
		if matched == len(t.letters) {
			return i + size
		}
		i += size
	}
	return 0
}
