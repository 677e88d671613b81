package keys

import (
	"bytes"
	"cmp"
	"iter"
	"slices"
	"strings"
	"unicode/utf8"
)

// This file lays out JSON as the function indented of the page does, and seeks a text in the result.

const (
	jsonSpace = " \t\r\n"
	// indentation is the white space of one level, and maxIndentedDepth the level from which on the page adds no more.
	indentation      = "  "
	maxIndentedDepth = 16
)

// layout is the form of JSON in which a text is sought.
type layout struct {
	// isIndented is false for a text that was typed on one line. A single space then stands for each new line.
	isIndented bool
	// word is the text's longest part without white space, which a value must have as stored. word may be nil.
	word *Text
}

// layoutOf returns nil for a text in which the page can have neither added nor removed white space.
func layoutOf(text string) *layout {
	text = strings.ReplaceAll(text, string(shownLineBreak), "\n")
	hasEmptyPair := strings.Contains(text, "{}") || strings.Contains(text, "[]")
	if !strings.ContainsAny(text, " \n,:") && !hasEmptyPair {
		return nil
	}
	l := &layout{isIndented: strings.Contains(text, "\n") || strings.Contains(text, indentation)}
	// The stored value may have white space of its own beside each punctuation mark.
	words := strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(jsonSpace+"{}[],:", r) })
	if len(words) > 0 {
		longest := slices.MaxFunc(words, func(a, b string) int { return cmp.Compare(len(a), len(b)) })
		l.word = newText(longest, shownLetterOf)
	}
	return l
}

// mayShow spares most values the check of their syntax, and their layout.
func (l *layout) mayShow(value []byte) bool { return l.word == nil || l.word.In(value) }

// byteRange is the bytes [start, end) of a value. The range of white space that the page adds is empty.
type byteRange struct{ start, end int }

// runeDecoder returns the first character of data, and its length.
type runeDecoder func(data []byte) (r rune, size int)

// rangeInLayout returns the bytes of valid JSON that the page shows as the text. end is 0 if there are none.
func (t *Text) rangeInLayout(value []byte) (start, end int) {
	starts := make([]int, len(t.letters)) // starts is a ring with the places of the latest characters.
	for _, decode := range []runeDecoder{utf8.DecodeRune, decodeUnescaped} {
		seen, matched := 0, 0
		for r, at := range t.shown.layout.characters(value, decode) {
			starts[seen%len(starts)] = at.start
			seen++
			matched = t.advance(matched, r)
			if matched == len(t.letters) {
				return starts[seen%len(starts)], at.end
			}
		}
		if !t.hasEscapedLetter(value) {
			break
		}
	}
	return 0, 0
}

// characters yields what the page shows of valid JSON. The whole text could be many times as large.
func (l *layout) characters(value []byte, decode runeDecoder) iter.Seq2[rune, byteRange] {
	return func(yield func(rune, byteRange) bool) {
		depth := 0
		var previous byte
		for at := range tokens(value) {
			first := value[at.start]
			if isCloser(first) {
				depth--
			}
			for _, r := range l.spaceBetween(previous, first, depth) {
				if !yield(r, byteRange{at.start, at.start}) {
					return
				}
			}
			for i := at.start; i < at.end; {
				r, size := decode(value[i:at.end])
				if !yield(r, byteRange{i, i + size}) {
					return
				}
				i += size
			}
			if isOpener(first) {
				depth++
			}
			previous = first
		}
	}
}

func isOpener(b byte) bool { return b == '{' || b == '[' }
func isCloser(b byte) bool { return b == '}' || b == ']' }

var deepestLine = "\n" + strings.Repeat(indentation, maxIndentedDepth)

// spaceBetween returns the white space between two tokens, which begin with previous and next.
func (l *layout) spaceBetween(previous, next byte, depth int) string {
	// An empty object or array stays on its line.
	beginsLine := previous == ',' || isOpener(previous) != isCloser(next)
	switch {
	case beginsLine && l.isIndented:
		return deepestLine[:len("\n")+len(indentation)*min(depth, maxIndentedDepth)]
	case beginsLine || previous == ':':
		return " "
	}
	return ""
}

// tokens yields each string of valid JSON, and each other byte that is not white space.
func tokens(value []byte) iter.Seq[byteRange] {
	return func(yield func(byteRange) bool) {
		for rest := bytes.TrimLeft(value, jsonSpace); len(rest) > 0; {
			size := 1
			if rest[0] == '"' {
				size = quotedLength(rest)
			}
			start := len(value) - len(rest)
			if !yield(byteRange{start, start + size}) {
				return
			}
			rest = bytes.TrimLeft(rest[size:], jsonSpace)
		}
	}
}

// quotedLength returns the length of the valid string with which data begins.
func quotedLength(data []byte) int {
	i := 1
	for data[i] != '"' {
		if data[i] == backslash {
			i++
		}
		i++
	}
	return i + 1
}
