package charset

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"

	"edged/internal/dev/leak"
)

func TestMain(m *testing.M) { leak.Main(m) }

func encode(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, u := range utf16.Encode([]rune("\ufeff" + text)) {
		b = order.AppendUint16(b, u)
	}
	return string(b)
}

const mixed = "20 °C\nGrüße\r\n中文 ऊ Ċ\n\n😀 last"

func TestReader(t *testing.T) {
	long := strings.Repeat("Ċ😀", maxLookahead) + "\nend\n"
	for name, c := range map[string]struct{ in, want string }{
		"empty":                     {"", ""},
		"UTF-8":                     {mixed, mixed},
		"UTF-8 with a mark":         {"\ufeff" + mixed, mixed},
		"the mark alone":            {"\ufeff", ""},
		"only the first mark":       {"\ufeff\ufeffa", "\ufeffa"},
		"UTF-16LE":                  {encode(binary.LittleEndian, mixed), mixed},
		"UTF-16BE":                  {encode(binary.BigEndian, mixed), mixed},
		"UTF-16 without text":       {encode(binary.LittleEndian, ""), ""},
		"UTF-16 with a long line":   {encode(binary.BigEndian, long), long},
		"UTF-16 that begins with ऊ": {encode(binary.LittleEndian, "ऊ\nb\n"), "ऊ\nb\n"},
		"code page 1252":            {"Gr\xfc\xdfe\r\n", "Gr\xfc\xdfe\r\n"},
		"binary":                    {"\xff\xfe\x00\x01\n\x02", "\xff\xfe\x00\x01\n\x02"},
		"binary with an odd length": {"\xff\xfeabc", "\xff\xfeabc"},
		"binary with a lone half":   {"\xfe\xff\xd8\x00ab\n", "\xfe\xff\xd8\x00ab\n"},
		"bytes after a mark":        {"\xff\xfeabc\ndef\n", "\xff\xfeabc\ndef\n"},
		"part of a mark":            {"\xef\xbba", "\xef\xbba"},
		"one byte of a mark":        {"\xff", "\xff"},
	} {
		for how, in := range map[string]io.Reader{"at once": strings.NewReader(c.in), "byte by byte": iotest.OneByteReader(strings.NewReader(c.in))} {
			if got, err := io.ReadAll(NewReader(in)); err != nil || string(got) != c.want {
				t.Errorf("%s, %s: got %.60q, %v; want %.60q", name, how, got, err, c.want)
			}
		}
	}
}

// Text that is cut off, or damaged after its first line, is read up to the damage.
func TestReader_damagedUTF16(t *testing.T) {
	for name, in := range map[string]string{
		"half a unit":      encode(binary.LittleEndian, "a\nb") + "c",
		"half a character": encode(binary.LittleEndian, "a\nb") + "\x3d\xd8",
		"a lone half":      encode(binary.LittleEndian, "a\nb") + "\x00\xdcc\x00",
	} {
		if got, err := io.ReadAll(NewReader(strings.NewReader(in))); !errors.Is(err, ErrUTF16) || string(got) != "a\nb" {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

// A line can be read as soon as it is written, whatever comes later.
func TestReader_doesNotWaitForMore(t *testing.T) {
	for name, lines := range map[string][]string{
		"UTF-8":             {"1\n", "2\n"},
		"like a mark":       {"\xef\n", "\xff\n"},
		"UTF-8 with a mark": {"\ufeff1\n", "2\n"},
		"UTF-16":            {encode(binary.LittleEndian, "1\n"), "2\x00\n\x00"},
	} {
		in, out := io.Pipe()
		r := NewReader(in)
		for _, line := range lines {
			go func() { _, _ = io.WriteString(out, line) }()
			var got []byte
			for b := make([]byte, 16); !bytes.HasSuffix(got, []byte("\n")); {
				n, err := r.Read(b)
				if err != nil {
					t.Fatalf("%s: %v", name, err)
				}
				got = append(got, b[:n]...)
			}
		}
		_ = out.Close()
	}
}

// Text in UTF-16 is read as what it says; no input makes the reader fail in another way or go on for ever.
func FuzzReader(f *testing.F) {
	f.Add([]byte(encode(binary.BigEndian, mixed)))
	f.Add([]byte("\xff\xfe\n"))
	f.Fuzz(func(t *testing.T, in []byte) {
		got, err := io.ReadAll(NewReader(bytes.NewReader(in)))
		if err != nil && !errors.Is(err, ErrUTF16) {
			t.Errorf("%q: %v", in, err)
		}
		if len(got) > 2*len(in) {
			t.Errorf("%q became %q", in, got)
		}
	})
}
