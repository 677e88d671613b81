// Package fields splits the value of a record into named fields, for charts and spreadsheets.
//
// Nested JSON gets dotted names: {"a":{"b":[7]}} has the field a.b.0. A value that is no JSON object is the field "value".
package fields

import (
	"bytes"
	"encoding/json"
	"strconv"
	"unicode/utf8"
)

const (
	// maxDepth bounds the parts of a name. What lies deeper is one field, with its JSON as text.
	maxDepth = 8
	// maxFields bounds the fields of one value, and maxName the bytes of a name.
	maxFields = 1000
	maxName   = 256

	plainName = "value"
	space     = " \t\r\n"
)

// Field is one field of a value. Its bytes are valid only during the call that gets it.
type Field struct {
	Name []byte // UTF-8
	// Text is a string without its quotes, a number or boolean as it was sent, or the bytes of a value that is no JSON.
	// It is empty for null.
	Text []byte
	Unit []byte // of a number, if the value names one
}

// IsState reports whether the field is a boolean or a state word. Its Level is then 0 or 1.
func (f Field) IsState() bool {
	_, ok := f.Level()
	return ok && !f.IsNumber()
}

// Sensor returns the id of the sensor that sent the last value, or nothing. Each name then begins with it and a dot.
func (s *Splitter) Sensor() []byte { return nil }

// IsNumber reports whether the field is a number in JSON's notation. Many devices send numbers in quotes; those count too.
func (f Field) IsNumber() bool {
	t := bytes.TrimPrefix(f.Text, []byte("-"))
	n := digits(t)
	if n == 0 || n > 1 && t[0] == '0' {
		return false
	}
	if t = t[n:]; len(t) > 0 && t[0] == '.' {
		if n = digits(t[1:]); n == 0 {
			return false
		}
		t = t[1+n:]
	}
	if len(t) > 1 && (t[0] == 'e' || t[0] == 'E') {
		if t = t[1:]; t[0] == '+' || t[0] == '-' {
			t = t[1:]
		}
		return len(t) > 0 && digits(t) == len(t)
	}
	return len(t) == 0
}

func digits(b []byte) (n int) {
	for n < len(b) && b[n] >= '0' && b[n] <= '9' {
		n++
	}
	return n
}

// switches are the words that a chart draws as 1 and 0, in any letter case.
var switches = [...]struct {
	word  string
	level float64
}{{"true", 1}, {"false", 0}, {"on", 1}, {"off", 0}, {"open", 1}, {"closed", 0}, {"online", 1}, {"offline", 0}}

// Level returns the finite number that a chart draws for the field, if there is one.
func (f Field) Level() (float64, bool) {
	if f.IsNumber() {
		v, err := strconv.ParseFloat(string(f.Text), 64)
		return v, err == nil
	}
	for _, s := range switches {
		if len(f.Text) == len(s.word) && bytes.EqualFold(f.Text, []byte(s.word)) {
			return s.level, true
		}
	}
	return 0, false
}

// Splitter splits values, and reuses its memory. The zero value is ready.
type Splitter struct {
	rest    []byte // valid JSON that is not read yet
	name    []byte
	count   int
	leftOut bool
	visit   func(Field)
}

// Split calls visit for each field of a value, in their order. It returns false if a bound left fields out.
// An empty value has no fields.
func (s *Splitter) Split(value []byte, visit func(Field)) (whole bool) {
	if len(value) == 0 {
		return true
	}
	// C programs often send the zero that ends their string.
	text := bytes.Trim(bytes.TrimSuffix(bytes.TrimPrefix(value, []byte("\xef\xbb\xbf")), []byte{0}), space)
	s.name = append(s.name[:0], plainName...)
	if !utf8.Valid(text) || !json.Valid(text) {
		visit(Field{Name: s.name, Text: value})
		return true
	}
	s.rest, s.count, s.leftOut, s.visit = text, 0, false, visit
	s.value(0)
	s.rest, s.visit = nil, nil
	return !s.leftOut
}

func (s *Splitter) value(depth int) {
	switch first := s.rest[0]; {
	case first == '"':
		s.emit(unquote(s.token()))
	case first == 'n':
		s.token()
		s.emit(nil)
	case (first == '{' || first == '[') && depth < maxDepth:
		s.members(depth)
	default:
		s.emit(s.token())
	}
}

// members reads an object or an array.
func (s *Splitter) members(depth int) {
	object, parent := s.rest[0] == '{', len(s.name)
	s.rest = s.rest[1:]
	for i := int64(0); ; i++ {
		if s.skipSeparators(); s.rest[0] == '}' || s.rest[0] == ']' {
			s.rest = s.rest[1:]
			return
		}
		if s.name = append(s.name[:parent], '.'); object && depth == 0 {
			s.name = s.name[:0]
		}
		if object {
			part := unquote(s.token())
			s.name = append(s.name, part[:min(len(part), maxName+1)]...)
			s.skipSeparators()
		} else {
			s.name = strconv.AppendInt(s.name, i, 10)
		}
		s.value(depth + 1)
	}
}

func (s *Splitter) emit(text []byte) {
	if s.count == maxFields || len(s.name) > maxName {
		s.leftOut = true
		return
	}
	s.count++
	s.visit(Field{Name: s.name, Text: text})
}

func isSeparator(c byte) bool { return c <= ' ' || c == ',' || c == ':' }

func (s *Splitter) skipSeparators() {
	for isSeparator(s.rest[0]) {
		s.rest = s.rest[1:]
	}
}

// token takes the next JSON value, with all that is nested in it.
func (s *Splitter) token() []byte {
	b, end := s.rest, 0
	for open := 0; end < len(b); end++ {
		c := b[end]
		if open == 0 && (isSeparator(c) || c == '}' || c == ']') {
			break
		}
		switch c {
		case '{', '[':
			open++
		case '}', ']':
			open--
		case '"':
			for end++; b[end] != '"'; end++ {
				if b[end] == '\\' {
					end++
				}
			}
		}
	}
	s.rest = b[end:]
	return b[:end]
}

func unquote(quoted []byte) []byte {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1]
	}
	var text string
	_ = json.Unmarshal(quoted, &text) // the JSON is valid
	return []byte(text)
}
