package edgectl

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/wire"
)

// tries are command lines that succeed with the fake cluster, at least one for each command; they may build on
// each other, in this order. An empty one is tried elsewhere, as the comment says.
var tries = []struct{ command, args, stdin string }{
	{command: "status"},
	{command: "top", args: "--once"},
	{command: "doctor", args: "--local"},
	{command: "events"},
	{command: "clients"},  // needs a real node: its own test
	{command: "refusals"}, // needs a real node: its own test
	{command: "node list"},
	{command: "node describe"},
	{command: "node remove", args: "--cancel 8"},
	{command: "node recover"},    // needs a real node: its own test
	{command: "node give-up"},    // needs two real clusters: test/giveup_test.go
	{command: "pair"},            // needs the socket of a real node: test/pairing_test.go
	{command: "join"},            // as pair
	{command: "address share"},   // needs networks and keepalived: test/shared_address_test.go
	{command: "address unshare"}, // as address share
	{command: "address hold"},    // as address share
	{command: "topic create", args: "t --partitions 2"},
	{command: "topic list"},
	{command: "topic describe", args: "t"},
	{command: "topic alter", args: "t --config retention.ms=1s"},
	{command: "partition list"},
	{command: "partition describe", args: "t 0"},
	{command: "partition transfer", args: "t 0"},
	{command: "partition move", args: "t 0 --to 8 --no-wait"},
	{command: "partition moves"},
	{command: "partition cancel", args: "t"},
	{command: "node rebalance"},
	{command: "node drain", args: "8 --dry-run"},
	{command: "produce", args: "t", stdin: "one\ntwo\n"},
	{command: "consume", args: "t"},
	{command: "devices"}, // needs a real node: testdata/node/devices.txtar
	{command: "devices describe", args: "a"},
	{command: "devices set", args: "a --pin"},
	{command: "devices forget", args: "a"},
	{command: "keys", args: "t"}, // the fake has no last values: testdata/node/keys.txtar
	{command: "leader history", args: "t/0"},
	{command: "bench produce", args: "t --records 10"},
	{command: "bench consume", args: "t --records 10"},
	{command: "completion", args: "bash"},
	{command: "topic delete", args: "t"},
	{command: "group list"}, // the fake has no groups: TestGroup_* of package wiring and test do
	{command: "group describe"},
	{command: "group reset"},
	{command: "group delete"},
	{command: "transaction list"}, // the fake has none: testdata/node/transactions.txtar
	{command: "transaction describe", args: "app"},
	{command: "transaction abort", args: "app"},
	{command: "upgrade status"}, // needs a real node: testdata/node/upgrade.txtar
	{command: "upgrade finish"},
	{command: "cert list"}, // needs a real node: testdata/node/cert_list.txtar
	{command: "losses"},    // needs a real node: testdata/node/losses.txtar
	{command: "mqtt clients"},
	{command: "mqtt sessions"},
	{command: "mqtt sessions delete", args: "--all"},
	{command: "mqtt retained"},
	{command: "mqtt retained delete", args: "--all"},
	{command: "upstream status"},
	{command: "upstream test"},
	{command: "upstream reset"}, // as group reset
	{command: "upstream pause"},
	{command: "upstream resume"},
	{command: "upstream skip", args: "plant/door --yes"}, // needs a real node: its own test
	{command: "version"},
	{command: "user add", args: "ann --yes --password-file -", stdin: "secret"},
	{command: "user passwd", args: "ann --password-file -", stdin: "other"},
	{command: "user hash", args: "--password-file -", stdin: "secret"},
	{command: "user list"},
	{command: "apply"},  // needs a real node: testdata/node/apply.txtar
	{command: "export"}, // as apply
	{command: "user import", args: "--acl testdata/mosquitto.acl"},
	{command: "import mosquitto", args: "testdata/mosquitto.conf --config testdata/nowhere.toml --dry-run"},
	{command: "acl allow", args: "ann read plant.*"},
	{command: "acl deny", args: "ann write plant/+/temp"},
	{command: "acl list"},
	{command: "acl remove", args: "ann read plant.*"},
	{command: "quota set", args: "ann --write 100KB --read 1MB"},
	{command: "quota list"},
	{command: "user remove", args: "ann --yes"},
	{command: "cert"},      // writes files: testdata/cert.txtar
	{command: "cert init"}, // writes files: test/one_image_test.go
	{command: "cert revoke", args: "gateway"},
	{command: "cert require"}, // as pair: test/lock_test.go
	{command: "cert secret"},
	{command: "cert allow", args: strings.Repeat("ab", 32)}, // needs paired nodes: test/stolen_test.go
	{command: "cert new-authority"},                         // as cert allow
	{command: "dump"},                                       // needs a store: its own test
	{command: "repair"},                                     // as dump
	{command: "put-back"},                                   // needs a real node: put_back_test.go
	{command: "backup"},                                     // needs a real node: its own test
}

// noGroups answers as a cluster in which no client has joined a consumer group.
type noGroups struct{ wire.Groups }

func (noGroups) DescribeGroup(context.Context, string) (wire.GroupDescription, error) {
	return wire.GroupDescription{}, record.ErrUnknownGroup
}

// isGroup reports whether a command only holds others: cert and the lists of mqtt do something as well.
func isGroup(c *cli.Command) bool {
	return len(c.Subcommands) > 0 && c.ArgsUsage == "" && c.Name != "sessions" && c.Name != "retained" && c.Name != "devices"
}

// leaves calls f for each command that does something.
func leaves(f func(path string, c *cli.Command)) {
	var walk func(path string, cmds []*cli.Command)
	walk = func(path string, cmds []*cli.Command) {
		for _, c := range cmds {
			if name := strings.TrimSpace(path + " " + c.Name); !isGroup(c) {
				f(name, c)
				walk(name, c.Subcommands)
			} else {
				walk(name, c.Subcommands)
			}
		}
	}
	walk("", newApp().Commands)
}

// edgectl runs a command in this process. A parallel test must not call it, because each run writes to cli.HelpFlag.
func edgectl(t *testing.T, stdin, line string) (out, errOut string, code int) {
	t.Helper()
	var o, e bytes.Buffer
	code = run(t.Context(), append([]string{"edgectl"}, strings.Fields(line)...), strings.NewReader(stdin), &o, &e)
	return o.String(), e.String(), code
}

// isJSON reports whether a text is JSON values and nothing else.
func isJSON(text string) bool {
	for dec := json.NewDecoder(strings.NewReader(text)); ; {
		var v any
		if err := dec.Decode(&v); err != nil {
			return errors.Is(err, io.EOF)
		}
	}
}

// What is promised of every command, whatever it does: it is tried here; with --json its data is JSON; neither
// data nor errors have colours or other control sequences without a terminal, with and without
// NO_COLOR; an error is one line, or one object with its exit code; a wrong option is 2, an unreachable node is 4.
func TestContract_ofEveryCommand(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its commands wait for their timeouts")
	tried := map[string]bool{}
	for _, c := range tries {
		tried[c.command] = true
	}
	plain := func(what, text string) {
		t.Helper()
		if i := strings.IndexFunc(text, func(r rune) bool { return r < ' ' && r != '\n' && r != '\t' || r == 0x7f }); i >= 0 {
			t.Errorf("%s: a control character at %d: %q", what, i, text)
		}
	}
	fails := func(line string, want int) {
		t.Helper()
		out, errOut, code := edgectl(t, "", line)
		plain(line, out+errOut)
		if code != want || strings.Count(errOut, "\n") != 1 || !strings.HasPrefix(errOut, "edgectl: ") {
			t.Errorf("%s: exit code %d, want %d: %q", line, code, want, errOut)
		}
		_, errOut, code = edgectl(t, "", "--json "+line)
		var e struct {
			Code, Message string
			ExitCode      int `json:"exit_code"`
		}
		if err := json.Unmarshal([]byte(errOut), &e); err != nil || code != want || e.ExitCode != want || e.Code == "" || e.Message == "" {
			t.Errorf("--json %s: exit code %d, want %d: %q, %v", line, code, want, errOut, err)
		}
	}
	leaves(func(path string, _ *cli.Command) {
		if !tried[path] {
			t.Errorf("%s is not in the table", path)
		}
		fails(path+" --nonsense", exitUsage)
	})
	for _, color := range []string{"", "1"} {
		t.Setenv("NO_COLOR", color)
		for _, asJSON := range []string{"", " --json"} {
			addr, stop := serveChanged(t, func(b *fakeBroker) wire.Config {
				return wire.Config{Broker: b, Groups: noGroups{}}
			})
			t.Setenv("EDGECTL_NODES", addr)
			for _, c := range tries {
				line := c.command + " " + c.args + asJSON
				if c.command == "backup" || c.command == "node recover" || c.command == "pair" || c.command == "join" || c.command == "keys" || strings.HasPrefix(c.command, "devices") {
					continue
				}
				if strings.HasPrefix(c.command, "transaction") || strings.HasPrefix(c.command, "upgrade") || c.command == "losses" || c.command == "cert list" {
					continue
				}
				if strings.HasPrefix(c.command, "group") || c.command == "upstream reset" || c.command == "dump" || c.command == "repair" || c.command == "cert" {
					continue
				}
				if c.command == "cert allow" || c.command == "cert new-authority" || c.command == "put-back" ||
					c.command == "refusals" || c.command == "clients" ||
					c.command == "node give-up" || c.command == "upstream skip" || c.command == "cert require" ||
					strings.HasPrefix(c.command, "address") {
					continue
				}
				if c.command == "apply" || c.command == "export" || c.command == "cert init" {
					continue
				}
				out, errOut, code := edgectl(t, c.stdin, line)
				plain(line, out+errOut)
				if code != 0 && c.command != "doctor" && c.command != "top" { // which may find something to say
					t.Errorf("%s: exit code %d: %s", line, code, errOut)
				}
				if asJSON != "" && c.command != "completion" && !isJSON(out) {
					t.Errorf("%s: not JSON: %q", line, out)
				}
			}
			stop()
		}
	}
	t.Setenv("EDGECTL_NODES", "127.0.0.1:1")
	for _, c := range tries {
		switch {
		case c.command == "doctor" || c.command == "completion" || c.command == "dump" || c.command == "repair" || c.command == "version" || c.command == "cert":
		case strings.HasPrefix(c.command, "group") && c.command != "group list", c.command == "upstream reset":
		case c.command == "pair":
			fails("pair", exitUsage) // only by the socket
			fails("pair --node "+t.TempDir()+"/edged.sock", exitUnreachable)
		case c.command == "cert require":
			fails("cert require perhaps", exitUsage)
			fails("cert require tls", exitUsage) // only by the socket
			fails("cert require tls --node "+t.TempDir()+"/edged.sock", exitUnreachable)
		case c.command == "join":
			fails("join MISTYPED", exitUsage)
		case c.command == "backup":
			fails("backup --timeout 50ms "+t.TempDir(), exitUnreachable)
		case c.command == "put-back":
			dir := t.TempDir()
			writeSet(t, dir, "a", "t", 0, reading{"k", "v", 1})
			fails("put-back --timeout 50ms "+dir, exitUnreachable)
		case strings.HasPrefix(c.command, "address"): // These commands change the machine, and ask no node.
		case c.command == "apply":
			file := filepath.Join(t.TempDir(), "site.toml")
			err := os.WriteFile(file, []byte("revision = 1\n"), 0o600)
			if err != nil {
				t.Fatal(err)
			}
			fails("apply --timeout 50ms "+file, exitUnreachable)
		case c.command == "user hash", c.command == "cert init": // These commands prepare an image, and ask no node.
		case c.command == "import mosquitto": // a dry run needs no node
		case c.command == "produce": // its error comes after what became of each record
		default:
			fails(c.command+" --timeout 50ms "+c.args, exitUnreachable)
		}
	}
	fails("dump "+filepath.Join(t.TempDir(), "nowhere"), exitNotFound)
	fails("nonsense", exitUsage)
}

// An interrupted command does not hang.
func TestContract_anEndedContextEndsACommand(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var out, errOut bytes.Buffer
	if code := run(ctx, []string{"edgectl", "--node", "127.0.0.1:1", "--timeout", "1h", "status"}, strings.NewReader(""), &out, &errOut); code == 0 {
		t.Errorf("%s%s", out.String(), errOut.String())
	}
}
