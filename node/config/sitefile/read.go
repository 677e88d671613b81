package sitefile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"edged/internal/login"
	"edged/internal/text/brief"
	"edged/internal/text/charset"
	"edged/internal/text/units"
	"edged/node/board"
	"edged/node/metadata"
)

const (
	// maxFileBytes keeps a wrong path from filling the memory.
	maxFileBytes = 2 << 20
	// maxFaults bounds the faults that an error names.
	maxFaults = 10
)

// The keys of a user's password, of which a user has one.
const (
	passwordKey   = "password"
	fileKey       = "password-file"
	hashKey       = "password-hash"
	noPasswordKey = "no-password"
)

// reader collects the content and the faults of a file. No fault quotes a password.
type reader struct {
	path   string
	meta   toml.MetaData
	site   Site
	faults []string
}

// Read reads a site file and its password files. The error names each fault with its line.
func Read(path string) (Site, error) {
	text, err := readText(path)
	if err != nil {
		return Site{}, err
	}
	r := &reader{path: path}
	top := table{reader: r, line: 1}
	r.meta, err = toml.Decode(text, &top.entries)
	if err != nil { // The library's message may quote a password.
		syntax, _ := errors.AsType[toml.ParseError](err)
		const format = "%s:%d: this is not TOML, or names a key twice; texts need straight quotes, " +
			"and so do keys that begin with upstream."
		return Site{}, invalid(fmt.Sprintf(format, path, max(syntax.Position.Line, 1)))
	}
	r.readTop(top)
	if len(r.faults) > 0 {
		return Site{}, invalid(strings.Join(brief.Capped(r.faults, maxFaults), "; "))
	}
	return r.site, nil
}

func readText(path string) (string, error) {
	b, err := board.ReadFile(path, maxFileBytes)
	if err != nil {
		return "", err
	}
	b, err = io.ReadAll(charset.NewReader(bytes.NewReader(b)))
	return string(b), err
}

func (r *reader) readTop(top table) {
	top.only("revision", "user", "topic")
	r.site.Revision = valueOf[int64](top, "revision", "a whole number")
	top.fault("revision", checkRevision(r.site.Revision))

	const userExample, topicExample = "[user.ann]", "[topic.readings]"
	users := top.below("user", userExample)
	users.fault("", checkUserCount(len(users.entries)))
	for _, name := range users.keys() {
		r.site.Users = append(r.site.Users, r.readUser(name, users.below(name, userExample)))
	}
	topics := top.below("topic", topicExample)
	for _, name := range topics.keys() {
		r.site.Topics = append(r.site.Topics, readTopic(name, topics.below(name, topicExample)))
	}
}

func (r *reader) readUser(name string, t table) User {
	t.only("admin", "allow", "deny", "write-quota", "read-quota", passwordKey, fileKey, hashKey, noPasswordKey)
	u := User{
		Name: name, Admin: valueOf[bool](t, "admin", "true or false"),
		Write: readRate(t, "write-quota"), Read: readRate(t, "read-quota"),
	}
	faultsBefore := len(r.faults)
	r.readPassword(t, &u)
	if len(r.faults) == faultsBefore {
		t.fault("", u.check())
	}
	for _, key := range []string{"allow", "deny"} {
		for _, text := range valueOf[[]string](t, key, `a list such as ["write plant/+/temp"]`) {
			rule, err := parseRuleText(text)
			rule.Deny = key == "deny"
			if err := cmp.Or(err, u.checkRule(rule)); err != nil {
				t.fault(key, fmt.Errorf("%.200q: %w", text, err))
			}
			u.Rules = append(u.Rules, rule)
		}
	}
	return u
}

func (r *reader) readPassword(t table, u *User) {
	given := slices.DeleteFunc([]string{passwordKey, fileKey, hashKey}, func(key string) bool { return !t.has(key) })
	hasNone := valueOf[bool](t, noPasswordKey, "true or false") || StandsForMany(u.Name)
	if hasNone && len(given) == 0 {
		return
	}
	if hasNone || len(given) != 1 {
		t.fault("", errors.New("a user needs exactly one of password, password-file, password-hash and "+
			"no-password = true"))
		return
	}
	key, source := given[0], r.path
	text := valueOf[string](t, key, "a text in quotes")
	var err error
	switch key {
	case hashKey:
		u.Keys, err = parseHash(text)
	case fileKey:
		source = r.besideFile(text)
		u.Password, err = readPasswordFile(source)
	default:
		u.Password, err = text, login.CheckPassword(text)
	}
	t.fault(key, err)
	r.warnIfReadable(source)
}

// besideFile returns a path that the site file names, as the process can open it.
func (r *reader) besideFile(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(filepath.Dir(r.path), path)
}

func readPasswordFile(path string) (string, error) {
	text, err := readText(path)
	if cause, isOfPath := errors.AsType[*fs.PathError](err); isOfPath { // The path may be a misplaced password.
		err = fmt.Errorf("the file cannot be read: %w", cause.Err)
	}
	password := charset.Lines(text)[0]
	return password, cmp.Or(err, login.CheckPassword(password))
}

func (r *reader) warnIfReadable(path string) {
	const readableByAll = 0o004
	warning := fmt.Sprintf("every account of this machine can read the secrets in %s; type: chmod o-rwx %[1]s", path)
	if slices.Contains(r.site.Warnings, warning) {
		return
	}
	if file, err := os.Stat(path); err == nil && file.Mode()&readableByAll != 0 {
		r.site.Warnings = append(r.site.Warnings, warning)
	}
}

func readRate(t table, key string) int64 {
	const kind = `a size such as "100KB"`
	if !t.has(key) {
		return 0
	}
	n, err := units.Bytes(string(valueOf[scalar](t, key, kind)))
	if err != nil || n < 1 {
		t.fault(key, errors.New("this needs "+kind))
	}
	return n
}

// The keys of a topic that are no settings.
const (
	partitionsKey = "partitions"
	acceptLossKey = "accept-loss"
)

func readTopic(name string, t table) Topic {
	topic := Topic{Name: name, Settings: map[string]string{}, AcceptLoss: map[string]string{}}
	partitions := valueOf[int64](t, partitionsKey, "a whole number")
	if t.has(partitionsKey) && (partitions < 1 || partitions > metadata.MaxPartitionsPerTopic) {
		t.fault(partitionsKey, fmt.Errorf("this needs 1 to %d", metadata.MaxPartitionsPerTopic))
	}
	topic.Partitions = int32(partitions)
	for _, pair := range valueOf[[]string](t, acceptLossKey, `a list such as ["retention.ms=1d"]`) {
		key, value, _ := strings.Cut(pair, "=")
		t.fault(acceptLossKey, addSetting(topic.AcceptLoss, strings.TrimSpace(key), strings.TrimSpace(value)))
	}
	for _, key := range t.keys() {
		if key != partitionsKey && key != acceptLossKey {
			readSetting(t, "", key, topic.Settings)
		}
	}
	t.fault("", topic.check())
	return topic
}

// readSetting descends into tables, because TOML reads retention.ms as the key ms of a table.
func readSetting(t table, prefix, key string, settings map[string]string) {
	if !t.isTable(key) {
		t.fault(key, addSetting(settings, prefix+key, string(valueOf[scalar](t, key, "a text or a number"))))
		return
	}
	inner := t.below(key, "")
	if len(inner.entries) == 0 {
		t.fault(key, unknownKey(key, nil))
	}
	for _, innerKey := range inner.keys() {
		readSetting(inner, prefix+key+".", innerKey, settings)
	}
}

func addSetting(settings map[string]string, key, value string) error {
	if !metadata.IsSetting(key) {
		return unknownKey(key, append(metadata.SettingNames(), partitionsKey, acceptLossKey))
	}
	if _, isSet := settings[key]; isSet {
		return errors.New(key + " is set twice")
	}
	plain, err := PlainNumber(key, value)
	if err == nil {
		settings[key] = plain
	}
	return err
}
