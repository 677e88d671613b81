package sitefile

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"edged/internal/text/typo"
)

// table is a table of the file.
type table struct {
	*reader
	// name is the path to the table, such as "user.ann". It is empty at the top.
	name string
	// line is where the table begins, or the table around it if it has no line of its own.
	line    int
	entries map[string]toml.Primitive
}

func (t table) keys() []string { return slices.Sorted(maps.Keys(t.entries)) }

func (t table) has(key string) bool {
	_, isThere := t.entries[key]
	return isThere
}

func (t table) nameOf(key string) string { return strings.Trim(t.name+"."+key, ".") }

// lineOf returns the line of a key. The library tells a position only in an error.
func (t table) lineOf(key string) int {
	if !t.has(key) {
		return t.line
	}
	at, _ := errors.AsType[toml.ParseError](t.meta.PrimitiveDecode(t.entries[key], &position{}))
	return cmp.Or(at.Position.Line, t.line)
}

// position fails to decode any value.
type position struct{}

func (*position) UnmarshalTOML(any) error { return errors.New("only the position is wanted") }

// fault notes a fault of a key, or of the whole table for the empty key. It ignores nil.
func (t table) fault(key string, err error) {
	if err == nil {
		return
	}
	where := fmt.Sprintf("%s:%d: ", t.path, t.lineOf(key))
	if name := t.nameOf(key); name != "" {
		where += name + ": "
	}
	t.faults = append(t.faults, where+err.Error())
}

// only notes a fault for each key that is not known.
func (t table) only(known ...string) {
	for _, key := range t.keys() {
		if !slices.Contains(known, key) {
			t.fault(key, unknownKey(key, known))
		}
	}
}

func unknownKey(key string, known []string) error {
	if near := typo.Nearest(strings.ToLower(key), known); near != "" {
		return fmt.Errorf("this key is not known; did you mean %s?", near)
	}
	return errors.New("this key is not known; a name with a dot needs quotes")
}

// valueOf returns the value of a key, or the zero value if the table lacks the key. kind describes the type to people,
// because the library's message may quote a password.
func valueOf[T bool | int64 | string | []string | scalar](t table, key, kind string) (value T) {
	if t.has(key) && t.meta.PrimitiveDecode(t.entries[key], &value) != nil {
		t.fault(key, errors.New("this needs "+kind))
		var zero T
		return zero
	}
	return value
}

// scalar is a text, a number or a truth value, as text.
type scalar string

func (s *scalar) UnmarshalTOML(value any) error {
	switch value.(type) {
	case string, int64, float64, bool:
		*s = scalar(fmt.Sprint(value))
		return nil
	}
	return errors.New("this is no single value")
}

// isTable reports whether the value of a key is a table.
func (t table) isTable(key string) bool {
	return t.has(key) && t.meta.PrimitiveDecode(t.entries[key], &tableProbe{}) == nil
}

// tableProbe decodes only a table. The library takes any value for an empty map.
type tableProbe struct{}

func (*tableProbe) UnmarshalTOML(value any) error {
	if _, isTable := value.(map[string]any); !isTable {
		return errors.New("this is no table")
	}
	return nil
}

// below returns the table of a key. It is empty if there is none.
func (t table) below(key, example string) table {
	inner := table{reader: t.reader, name: t.nameOf(key), line: t.lineOf(key)}
	if t.isTable(key) {
		t.fault(key, t.meta.PrimitiveDecode(t.entries[key], &inner.entries))
	} else if t.has(key) {
		t.fault(key, errors.New("this needs a table such as "+example))
	}
	return inner
}
