package sitefile

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"edged/internal/rights"
	"edged/internal/terminal"
)

// TOML returns the text of a file. withUnit writes a value of a topic's setting, such as 7d for retention.ms.
func (s Site) TOML(withUnit func(key, value string) string) string {
	w := &writer{withUnit: withUnit}
	w.printf("revision = %d\n", s.Revision)
	for _, u := range s.Users {
		w.user(u)
	}
	for _, t := range s.Topics {
		w.printf("\n[topic.%s]\npartitions = %d\n", quotedKey(t.Name), t.Partitions)
		for _, key := range slices.Sorted(maps.Keys(t.Settings)) {
			w.line(quotedKey(key), w.readable(key, t.Settings[key]))
		}
	}
	if len(s.Undeclared) > 0 {
		w.WriteString("\n# A site file cannot declare the following. Repeat it by hand on another site.\n")
	}
	for _, text := range s.Undeclared {
		w.printf("# - %s\n", terminal.Escape(text))
	}
	return w.String()
}

type writer struct {
	strings.Builder
	withUnit func(key, value string) string
}

func (w *writer) printf(format string, args ...any) { w.WriteString(fmt.Sprintf(format, args...)) }

func (w *writer) line(key, text string) { w.printf("%s = %s\n", key, quoted(text)) }

// readable returns a value with its unit, unless that would round the value.
func (w *writer) readable(key, value string) string {
	text := w.withUnit(key, value)
	if plain, err := PlainNumber(key, text); err != nil || plain != value {
		return value
	}
	return text
}

func (w *writer) user(u User) {
	w.printf("\n[user.%s]\n", quotedKey(u.Name))
	if u.Admin {
		w.WriteString("admin = true\n")
	}
	if u.HasPassword() {
		w.line(hashKey, Hash(u.Keys))
	} else {
		w.WriteString(noPasswordKey + " = true\n")
	}
	w.rules("allow", slices.DeleteFunc(slices.Clone(u.Rules), func(r rights.Rule) bool { return r.Deny }))
	w.rules("deny", slices.DeleteFunc(slices.Clone(u.Rules), func(r rights.Rule) bool { return !r.Deny }))
	w.rate("write-quota", u.Write)
	w.rate("read-quota", u.Read)
}

func (w *writer) rules(key string, rules []rights.Rule) {
	var texts []string
	for _, r := range rules {
		text, _ := RuleText(r) // An exported site has no other rules.
		texts = append(texts, quoted(text))
	}
	if texts != nil {
		w.printf("%s = [%s]\n", key, strings.Join(texts, ", "))
	}
}

func (w *writer) rate(key string, bytes int64) {
	if bytes > 0 {
		w.line(key, w.readable("quota.bytes", strconv.FormatInt(bytes, 10)))
	}
}

// quoted returns a string of TOML, whose escapes include those of JSON.
func quoted(text string) string {
	b, _ := json.Marshal(text) // A string can always be encoded.
	return string(b)
}

var bareKey = regexp.MustCompile(`^[A-Za-z0-9_-]+$`)

func quotedKey(key string) string {
	if bareKey.MatchString(key) {
		return key
	}
	return quoted(key)
}
