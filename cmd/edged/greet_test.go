package main

import (
	"os/exec"
	"strings"
	"testing"

	"edged/node/wiring"
)

func TestGreet_commandsCallTheEdgectlBesideThisProgram(t *testing.T) {
	for _, c := range []struct{ program, native, first, second string }{
		{"edged", "pi1.local:7400", "edgectl topic create readings", "date | edgectl produce readings"},
		{"./edged", "127.0.0.1:7400", "./edgectl topic create readings", "date | ./edgectl produce readings"},
		{"bin/edged", "127.0.0.1:7401", "bin/edgectl --node 127.0.0.1:7401 topic create readings", "date | bin/edgectl --node 127.0.0.1:7401 produce readings"},
		{"/my pi's/edged", "[::1]:7400", `'/my pi'\''s/edgectl' topic create readings`, `date | '/my pi'\''s/edgectl' produce readings`},
	} {
		var out strings.Builder
		addrs := wiring.Addrs{Native: c.native, Kafka: "127.0.0.1:9092", HTTP: "127.0.0.1:7480"}
		greet(&out, c.program, "data", addrs, false)
		if !strings.Contains(out.String(), "\n  "+c.first+"\n  "+c.second+"\n") {
			t.Errorf("%s at %s does not print %s:\n%s", c.program, c.native, c.first, &out)
		}
	}
}

func TestGreet_createsNoTopicTwice(t *testing.T) {
	var out strings.Builder
	greet(&out, "edged", "data", wiring.Addrs{Native: "127.0.0.1:7400"}, true)
	if strings.Contains(out.String(), "create") || !strings.Contains(out.String(), "\n  edgectl consume readings\n") {
		t.Errorf("the greeting of a node that has the topic:\n%s", &out)
	}
}

func TestQuoted_isOneWordForAShell(t *testing.T) {
	for _, s := range []string{"bin/edgectl", "a b", "it's", `$HOME\n`, "a;b", "*", "~/edged", "#1"} {
		if got, err := exec.Command("sh", "-c", "printf %s "+quoted(s)).Output(); err != nil || string(got) != s {
			t.Errorf("%q becomes %q, %v", s, got, err)
		}
	}
}
