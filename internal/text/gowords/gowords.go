// Package gowords translates the errors of Go's library for people.
//
// "reading orders/0: context deadline exceeded" becomes "reading orders/0: no answer came in time". The package works
// on texts, because the error of another node arrives as a text.
package gowords

import "regexp"

const (
	// quoted matches what the verb %q writes. Such a text is a user's, and stays as it is.
	quoted = `"(?:[^"\\]|\\.)*"`
	// operation matches the beginning of a net.OpError, such as "read tcp 10.0.0.1:5->10.0.0.2:7400: read: ".
	operation = `(?:(?:dial|read|write) (?:tcp|udp|unix)[46]? \S+: (?:(?:connect|read|write): )?)?`
)

var translations = []struct {
	pattern *regexp.Regexp
	words   string
}{
	{phrase(`context deadline exceeded|i/o timeout`), "no answer came in time"},
	{phrase(`context canceled|operation was canceled`), "the request was broken off"},
	{phrase(`connection refused`), "the connection was refused"},
	{phrase(`no route to host|network is unreachable`), "the network does not reach that machine"},
	{
		phrase(`use of closed network connection|connection reset by peer|broken pipe`),
		"the connection has ended",
	},
	{phrase(`(?:unexpected )?EOF`), "the data has ended too early"},
}

// phrase returns a pattern that matches a quotation, or else one of the alternatives as the first group.
func phrase(alternatives string) *regexp.Regexp {
	return regexp.MustCompile(quoted + `|(?:^|: |\(|\n)(` + operation + `(?:` + alternatives + `))\b`)
}

// Replace returns the text of an error with plain words in place of each clause that Go's library has written.
func Replace(text string) string {
	for _, t := range translations {
		var out []byte
		copied := 0
		for _, match := range t.pattern.FindAllStringSubmatchIndex(text, -1) {
			from, to := match[2], match[3]
			if isQuotation := from < 0; isQuotation {
				continue
			}
			out = append(append(out, text[copied:from]...), t.words...)
			copied = to
		}
		text = string(out) + text[copied:]
	}
	return text
}
