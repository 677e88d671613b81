package gowords

import "testing"

func TestReplace_translatesGoAndLeavesNamesAlone(t *testing.T) {
	for text, want := range map[string]string{
		"context deadline exceeded":                             "no answer came in time",
		"no leader (context deadline exceeded); retry":          "no leader (no answer came in time); retry",
		"busy\ncontext canceled":                                "busy\nthe request was broken off",
		"pi2: dial tcp [::1]:7400: connect: connection refused": "pi2: the connection was refused",
		"read tcp 10.0.0.1:5->10.0.0.2:7400: i/o timeout":       "no answer came in time",
		`"a: EOF": unexpected EOF`:                              `"a: EOF": the data has ended too early`,
		"topic EOF: EOFs":                                       "topic EOF: EOFs",
	} {
		if got := Replace(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
