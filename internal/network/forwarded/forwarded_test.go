package forwarded

import (
	"fmt"
	"net/http"
	"testing"
)

func TestSenders_readsEachKindOfProxy(t *testing.T) {
	for _, tc := range []struct{ name, value, want string }{
		{"Accept", "*/*", "[]"},
		{"X-Forwarded-For", "203.0.113.9, 10.0.0.1:80", "[203.0.113.9 10.0.0.1]"},
		{"X-Forwarded-For", "", "[invalid IP]"},
		{"X-Real-IP", "::ffff:10.0.0.1", "[10.0.0.1]"},
		{"Forwarded", `proto=http;For="[2001:db8::1]:80", for="[fd00::1]"`, "[2001:db8::1 fd00::1]"},
		{"Forwarded", "for=unknown", "[invalid IP]"},
		{"Forwarded", "proto=https", "[invalid IP]"},
		{"Via", "1.1 caddy", "[invalid IP]"},
	} {
		h := http.Header{}
		h.Set(tc.name, tc.value)
		if got := fmt.Sprint(Senders(h)); got != tc.want {
			t.Errorf("%s: %s gives %s, want %s", tc.name, tc.value, got, tc.want)
		}
	}
}

func FuzzSenders_neverTakesAProxyForNone(f *testing.F) {
	f.Add(`for="[::1]:80";by=x`)
	f.Fuzz(func(t *testing.T, text string) {
		for _, name := range []string{"Forwarded", "X-Forwarded-For"} {
			if len(Senders(http.Header{name: {text}})) == 0 {
				t.Errorf("%s: %q shows no proxy", name, text)
			}
		}
	})
}

func TestSenders_readsTheAddressBeforeAHiddenPort(t *testing.T) {
	for line, want := range map[string]string{
		`for="203.0.113.9:_p1"`: "203.0.113.9", `for="[2001:db8::9]:_p1"`: "2001:db8::9",
	} {
		if got := Senders(http.Header{"Forwarded": {line}}); len(got) != 1 || got[0].String() != want {
			t.Errorf("%s: %v", line, got)
		}
	}
}
