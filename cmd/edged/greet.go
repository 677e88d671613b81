package main

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"edged/internal/terminal"
	"edged/node/wiring"
)

// firstTopic is the topic that the greeting uses.
const firstTopic = "readings"

// greeting returns a status function that calls status and, where stderr is a terminal, greets once when the running
// node has become a member of a cluster: from then on every command works.
func greeting(running *atomic.Pointer[wiring.Node], status func(string)) func(string) {
	if !terminal.Is(os.Stderr) {
		return status
	}
	var once sync.Once
	return func(line string) {
		status(line)
		if n := running.Load(); n != nil && n.Host() != nil {
			once.Do(func() {
				greet(os.Stderr, os.Args[0], n.Config().DataDir, n.Addrs(), n.Picture().Topic(firstTopic) != nil)
			})
		}
	}
}

// greet writes where the node listens and three commands to begin with. edgectl is expected beside program, which is
// how this process was called.
func greet(w io.Writer, program, dataDir string, at wiring.Addrs, hasTopic bool) {
	if abs, err := filepath.Abs(dataDir); err == nil {
		dataDir = abs
	}
	edgectl := quoted(program[:strings.LastIndex(program, "/")+1] + "edgectl")
	if _, port, _ := net.SplitHostPort(at.Native); port != "7400" { // where edgectl looks by itself
		edgectl += " --node " + at.Native
	}
	first := "topic create " + firstTopic
	if hasTopic {
		first = "status"
	}
	fmt.Fprintf(w, `
edged is ready.
  status page    http://%s/
  Kafka clients  %s
  MQTT clients   %s
  edgectl        %s
  data           %s

Type in another terminal, in the same directory:
  %s %s
  date | %[6]s produce %[8]s
  %[6]s consume %[8]s

Ctrl-C stops the node and keeps the data.

`, at.HTTP, at.Kafka, cmp.Or(at.MQTT, "not served"), at.Native, dataDir, edgectl, first, firstTopic)
}

// quoted returns s as a shell takes it for one word.
func quoted(s string) string {
	if !strings.ContainsAny(s, " \t\n'\"\\$`&|;<>()*?[]{}!#~") {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
