//go:build linux

package interop

import (
	"encoding/json"
	"encoding/pem"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// trustInChromium imports an authority as a site's administrator does, by a policy. The test must have mounts of its
// own, so that the policy reaches no other browser.
func trustInChromium(t *testing.T, file string) {
	const settings = "/etc/chromium"
	if _, err := os.Stat(settings); err != nil {
		t.Skip("NOT RUN: chromium has no folder for policies:", err)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var certificates [][]byte
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		certificates = append(certificates, block.Bytes)
	}
	policy, err := json.Marshal(map[string][][]byte{"CACertificates": certificates})
	if err != nil {
		t.Fatal(err)
	}
	must(t, "mount", "-t", "tmpfs", "none", settings)
	must(t, "mkdir", "-p", settings+"/policies/managed")
	if err := os.WriteFile(settings+"/policies/managed/edged.json", policy, 0o644); err != nil {
		t.Fatal(err)
	}
}

// withoutIPv6 keeps IPv6 off the links that the test adds to its own network. Such a link would get its address a second
// or two later, and Chromium ends all its requests whenever an address of the machine changes.
func withoutIPv6(t *testing.T) {
	err := os.WriteFile("/proc/sys/net/ipv6/conf/default/disable_ipv6", []byte("1"), 0o644)
	kernelHasIPv6 := !errors.Is(err, fs.ErrNotExist)
	if err != nil && kernelHasIPv6 {
		t.Fatal(err)
	}
}

// The node has a network namespace of its own, so the browser is on another machine.
func TestPage_worksFromAnotherMachineWithRequiredTLS(t *testing.T) {
	if _, err := exec.LookPath("chromium"); err != nil {
		t.Skip("NOT RUN: chromium is not installed")
	}
	program := filepath.Join(filepath.Dir(edged(t)), "edgectl")
	if os.Getenv("INTEROP_ALONE") == "" {
		alone(t)
		return
	}
	withoutIPv6(t)
	c := startNodes(t, 1, func(i int, n *node) { plugIn(t, i, n) })
	n, dir := c.nodes[0], t.TempDir()
	socket := filepath.Join(n.dir, "data", "edged.sock")
	edgectl := func(input string, args ...string) {
		t.Helper()
		line := slices.Concat(n.prefix, []string{program, "--node", socket}, args)
		cmd := exec.Command(line[0], line[1:]...)
		cmd.Dir, cmd.Stdin = dir, strings.NewReader(input)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("edgectl %s: %v: %s", args, err, out)
		}
	}
	const secret = "a-long-password"
	edgectl("", "topic", "create", "orders")
	edgectl("before the lock\n", "produce", "orders")
	edgectl(secret+"\n", "user", "add", "ann", "--password-file", "/dev/stdin", "--yes")
	edgectl("", "cert", "require", "tls", "--yes")
	trustInChromium(t, filepath.Join(dir, "edged-browser.crt"))

	b := openBrowser(t, 390, 720, false)
	b.open("http://" + n.addr.HTTP + "/")
	b.shows("body", "This node needs https", "edged-browser.crt")
	b.equals(countOf("#records"), "0")

	p := topicPage{browser: b}
	p.open("https://ann:" + secret + "@" + n.addr.HTTP + "/#view=topic&topic=orders")
	p.shows("#viewer", "Signed in as ann")
	p.shows(recordRows, "before the lock")
	edgectl("a leak\n", "produce", "orders")
	p.shows(recordRows, "a leak")
	p.submit(`{text: "lock"}`)
	p.equals(textsOf("mark"), "lock")
	p.click("#records summary")
	p.shows("#records dl", "before the lock")
	p.click(`#views [href="#view=cluster"]`)
	p.shows("#nodes", "n1")
}

// The power cut is a copy of the data from before the last records, which the page has already shown.
func TestPage_followsThroughAPowerCutOfARelaxedTopic(t *testing.T) {
	b := openBrowser(t, 1000, 900, false)
	c := startNodes(t, 1, func(int, *node) {})
	n := c.nodes[0]
	p := pageOfOrders(b, n)
	relaxed := map[string]*string{"durability": new("relaxed")}
	_, err := c.adm.CreateTopic(t.Context(), 1, 1, relaxed, "orders")
	p.must(err)
	p.writeNumbered(0, "kept", 3)
	// All topics share a store, so the sync of a durable topic covers the relaxed records.
	_, err = c.adm.CreateTopic(t.Context(), 1, 1, nil, "durable")
	p.must(err)
	p.write(&kgo.Record{Topic: "durable"})
	data, card := filepath.Join(n.dir, "data"), filepath.Join(n.dir, "card")
	p.must(n.proc.Signal(syscall.SIGSTOP))
	must(t, "cp", "-a", data, card)
	p.must(n.proc.Signal(syscall.SIGCONT))

	p.open(p.url)
	p.shows(recordRows, "kept-2.")
	p.writeNumbered(0, "lost", 2)
	p.shows(recordRows, "lost-1.")
	n.kill()
	p.shows(recordsNote, "the node does not answer")
	p.must(os.RemoveAll(data))
	p.must(os.Rename(card, data))
	n.launch(t)
	n.awaitReady(t)

	p.producer = p.client()
	p.writeNumbered(0, "new", 3)
	p.equals(textsOf("#records code"), "new-2.|new-1.|new-0.|lost-1.|lost-0.|kept-2.|kept-1.|kept-0.")
	p.shows("#follow", "Following")
	p.do(`document.querySelectorAll("#records summary")[3].click()`)
	p.shows("#records [open]", "offset 4 of partition 0 has no record", "a power cut")
	p.visit(p.bookmark())
	p.equals(textsOf("#records code"), "new-2.|new-1.|new-0.|kept-2.|kept-1.|kept-0.")
}
