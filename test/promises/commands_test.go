//go:build linux

package promises

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A script's commands, flags and variables are still there.
func TestReleased_commands(t *testing.T) {
	var lines []string
	for _, program := range []string{"edged", "edgectl"} {
		lines = append(lines, commandsBelow(t, filepath.Join(programs(t), program))...)
	}
	compare(t, "commands", lines)
}

// A file of settings still means what it did: each key is there, with its default.
func TestReleased_settings(t *testing.T) {
	r := run(t, filepath.Join(programs(t), "edged"), "", "config", "show", "--node-name", "pi") // else it is this machine's
	var lines []string
	for line := range strings.Lines(r.out) {
		setting, _, _ := strings.Cut(line, "#") // where it comes from
		lines = append(lines, strings.TrimSpace(setting))
	}
	compare(t, "settings", lines)
}

var (
	helpCommand  = regexp.MustCompile(`^ {3}([a-z]+)  `)
	helpFlag     = regexp.MustCompile(`^ {3}(--?[a-z].*?)(?:  |$)`)
	helpVariable = regexp.MustCompile(`\[(\$[A-Z_]+)\]`)
)

// commandsBelow asks a program for help and lists its commands, their flags, and the variables that stand for flags.
func commandsBelow(t *testing.T, program string, path ...string) []string {
	t.Helper()
	name := strings.Join(append([]string{filepath.Base(program)}, path...), " ")
	r := run(t, program, "", append(path, "--help")...)
	if strings.Contains(r.out, "--help-all  ") {
		r = run(t, program, "", append(path, "--help-all")...)
	}
	if r.code != 0 {
		t.Fatalf("%s --help: exit code %d: %s", name, r.code, r.err)
	}
	lines, section := []string{name}, ""
	for line := range strings.Lines(r.out) {
		if !strings.HasPrefix(line, " ") {
			section = strings.TrimSpace(line)
			continue
		}
		if m := helpCommand.FindStringSubmatch(line); m != nil && section == "COMMANDS:" {
			lines = append(lines, commandsBelow(t, program, append(path[:len(path):len(path)], m[1])...)...)
		}
		if m := helpFlag.FindStringSubmatch(line); m != nil && strings.HasSuffix(section, "OPTIONS:") {
			lines = append(lines, flagLines(name, m[1], line)...)
		}
	}
	return lines
}

// flagLines describes a flag without the words that only explain it: its names, whether it takes a value,
// whether it may be repeated, and its variable.
func flagLines(command, usage, line string) (lines []string) {
	usage, _, repeated := strings.Cut(usage, " [ ")
	for _, name := range strings.Split(usage, ", ") {
		name, _, value := strings.Cut(name, " ")
		if value {
			name += " VALUE"
		}
		lines = append(lines, command+" "+name)
		if repeated {
			lines = append(lines, command+" "+name+" "+name)
		}
		if m := helpVariable.FindStringSubmatch(line); m != nil {
			lines = append(lines, m[1]+" for "+name)
		}
	}
	return lines
}
