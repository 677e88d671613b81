//go:build linux && (amd64 || arm64)

package test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"edged/test/kit/nodeproc"
)

// This file follows docs/guides/one-image.md word for word. The test's own namespaces are the image's chroot, the
// laptop and the hub.

// guideBlock is a block of code in the guide.
type guideBlock struct{ language, text string }

// guideSections returns the blocks of the guide by the heading above them.
func guideSections(t *testing.T) map[string][]guideBlock {
	guide, err := os.ReadFile("../docs/guides/one-image.md")
	if err != nil {
		t.Fatal(err)
	}
	const maxWords = 1200
	if words := len(strings.Fields(string(guide))); words >= maxWords {
		t.Errorf("the guide has %d words, want under %d", words, maxWords)
	}
	sections := map[string][]guideBlock{}
	for _, section := range strings.Split(string(guide), "\n## ")[1:] {
		heading, _, _ := strings.Cut(section, "\n")
		for _, block := range regexp.MustCompile("(?s)```(\\w+)\n(.*?)```").FindAllStringSubmatch(section, -1) {
			sections[heading] = append(sections[heading], guideBlock{block[1], block[2]})
		}
	}
	return sections
}

// workshop is where images are built and machines are tried.
type workshop struct {
	t     *testing.T
	guide map[string][]guideBlock
	// tools has the programs, and a systemctl that notes the units to enable in /etc/edged/.units.
	tools  string
	boards int
}

const enablingSystemctl = "#!/bin/sh\nshift; echo \"$@\" >/etc/edged/.units\n"

// newWorkshop gives the test an /etc as the package leaves it, the guide's network, and a hub.
func newWorkshop(t *testing.T) *workshop {
	w := &workshop{t: t, guide: guideSections(t), tools: t.TempDir()}
	for _, name := range []string{"edged", "edgectl"} {
		run(t, "ln", "-s", program(t, name), w.tools+"/"+name)
	}
	w.write(w.tools+"/systemctl", enablingSystemctl)
	run(t, "chmod", "+x", w.tools+"/systemctl")
	run(t, "ip", "addr", "add", "192.168.1.1/24", "dev", "br0")
	etc := t.TempDir()
	run(t, "cp", "-a", "/etc/.", etc)
	run(t, "mount", "--bind", etc, "/etc")
	w.shell(`rm -rf /etc/edged; mkdir /etc/edged; echo edged:x:998: >>/etc/group
		echo 192.168.1.1 hub.example.com >>/etc/hosts`)
	w.startHub()
	return w
}

func (w *workshop) write(file, text string) {
	if err := os.WriteFile(file, []byte(text), 0o640); err != nil {
		w.t.Fatal(err)
	}
}

// try runs shell lines in /etc/edged, if that exists.
func (w *workshop) try(lines string) (string, error) {
	script := "cd /etc/edged 2>/dev/null || :; PATH=" + w.tools + ":$PATH\n" + lines
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", lines, err, out)
	}
	return string(out), err
}

func (w *workshop) shell(lines string) {
	w.t.Helper()
	if _, err := w.try(lines); err != nil {
		w.t.Fatal(err)
	}
}

// says repeats shell lines until they succeed, and print a text.
func (w *workshop) says(lines, text string) {
	w.t.Helper()
	eventually(w.t, lines+" says "+text, func() error {
		out, err := w.try(lines)
		if err == nil && !strings.Contains(out, text) {
			err = errors.New(out)
		}
		return err
	})
}

// follow types a block of commands, or writes a block of TOML to the file that its first line names.
func (w *workshop) follow(heading string, index int) {
	w.t.Helper()
	block := w.guide[heading][index]
	if block.language == "sh" {
		w.says(block.text, "")
		return
	}
	w.write(strings.Fields(block.text)[1], block.text)
}

// startHub starts the maker's hub, and puts its authority and the machine's password into the image.
func (w *workshop) startHub() {
	hub := newNode(w.t, "hub")
	w.write(hub.dir+"/site.toml", "revision = 1\n[user.machine7]\npassword = \"secret\"\nallow = [\"write from/#\"]\n")
	w.shell(`edgectl cert init --dir ` + hub.dir + `; cp ` + hub.dir + `/ca.crt hub-ca.crt; echo secret >hub.password`)
	var err error
	hub.proc, err = hub.startProcess([]string{
		program(w.t, "edged"), "--data-dir", "/run/hub", "--cluster", "hub", "--site-file", hub.dir + "/site.toml",
		"--tls-ca", hub.dir + "/ca.crt", "--tls-ca-key", hub.dir + "/ca.key", "--mqtt-listener", ":8883 tls=required",
		"--kafka-advertise", "hub.example.com",
	})
	if err != nil {
		w.t.Fatal(err)
	}
}

// build follows the steps up to the flashing.
func (w *workshop) build() {
	for _, heading := range []string{"1. Make the keys", "2. Write the settings", "3. Declare users and topics"} {
		w.follow(heading, 0)
	}
}

// flashed is a board with a copy of the image.
type flashed struct {
	*node
	address *nodeproc.Process // the unit of the shared address, or nil
}

// flash copies the image as it is now to a new board.
func (w *workshop) flash() *flashed {
	w.boards++
	b := &flashed{node: newNode(w.t, fmt.Sprint("board", w.boards))}
	run(w.t, "cp", "-a", "/etc/edged", b.dir+"/etc")
	run(w.t, "mkdir", "-p", b.dir+"/lib/edged", b.dir+"/lib/edged-address")
	b.plug()
	w.t.Cleanup(b.off)
	return b
}

// on boots a board with a lease, and starts the command of each enabled unit that runs all the time.
func (b *flashed) on(lease int) {
	run(b.t, "ip", "-n", b.name, "addr", "flush", "dev", "eth0")
	run(b.t, "ip", "-n", b.name, "addr", "add", fmt.Sprintf("192.168.1.%d/24", lease), "dev", "eth0")
	run(b.t, "ip", "neigh", "flush", "dev", "br0")
	units, err := os.ReadFile(b.dir + "/etc/.units")
	if err != nil {
		b.t.Fatal(err)
	}
	for unit := range strings.FieldsSeq(string(units)) {
		if unit == "edged" {
			b.proc = b.startUnit("edged.service", "")
		} else if address, isShared := strings.CutPrefix(unit, "edged-address@"); isShared {
			b.address = b.startUnit("edged-address@.service", address)
		}
	}
}

func (b *flashed) startUnit(file, instance string) *nodeproc.Process {
	unit, err := os.ReadFile("../deploy/systemd/" + file)
	if err != nil {
		b.t.Fatal(err)
	}
	command := regexp.MustCompile(`(?m)^ExecStart=(.*)$`).FindStringSubmatch(string(unit))[1]
	command = strings.NewReplacer("/usr/bin", filepath.Dir(program(b.t, "edged")), "%i", instance).Replace(command)
	const boot = `hostname machine && mount --bind "$0/etc" /etc/edged && mount --bind "$0/lib" /var/lib &&
		mount -t proc proc /proc && export STATE_DIRECTORY=/var/lib/edged && `
	// The end of the first process in a namespace of processes ends all others, as a power cut does.
	line := append(slices.Clone(b.prefix), "unshare", "--uts", "--pid", "--kill-child", "sh", "-c", boot+command, b.dir)
	proc, err := nodeproc.Start(nodeproc.Command{Line: line, Log: b.logFile(), Home: b.dir})
	if err != nil {
		b.t.Fatal(err)
	}
	return proc
}

func (b *flashed) off() {
	b.kill()
	b.address.Kill()
	run(b.t, "ip", "-n", b.name, "addr", "flush", "dev", "eth0")
}

// asAdmin begins a command of the laptop.
const asAdmin = "edgectl --node 192.168.1.20 --tls-ca ca.crt --user admin --password-file admin.password "

func needWorkshop(t *testing.T) bool {
	for _, name := range []string{"mosquitto_pub", "openssl"} {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("NOT RUN: %s is not installed", name)
		}
	}
	return needSharing(t)
}

func TestOneImage_aMachineRunsAndChangesWithoutALogin(t *testing.T) {
	if !needWorkshop(t) {
		return
	}
	w := newWorkshop(t)
	w.build()
	w.follow("4. Check and enable", 0)
	boards := []*flashed{w.flash(), w.flash(), w.flash()}
	other := w.flash()
	for i, b := range boards {
		b.on(101 + i)
	}
	w.follow("4. Check and enable", 1)
	w.says(asAdmin+"status", "3, 3 alive")
	w.says(asAdmin+"upgrade status", "the upgrade is finished")
	w.says("edgectl --node /run/hub/edged.sock consume mqtt --key from/machine7/plant/7/temp", "21")

	other.on(104)
	w.says(asAdmin+"status", "a new node stays empty until one fails")
	other.off()

	w.follow("Change it later", 0)
	for _, b := range boards {
		b.off()
	}
	for i, b := range boards {
		b.on(113 - i)
	}
	w.follow("4. Check and enable", 1)
	w.says(asAdmin+"status", "3, 3 alive")
	w.says(asAdmin+"export", `"retention.ms" = "30d"`)
}

func TestOneImage_twoBoardsAndAWitnessMeet(t *testing.T) {
	if !needWorkshop(t) {
		return
	}
	w := newWorkshop(t)
	w.build()
	w.shell(`sed -i 's/^bootstrap-expect = 3$/bootstrap-expect = 2/' edged.toml`)
	w.follow("4. Check and enable", 0)
	boards := []*flashed{w.flash(), w.flash()}
	w.follow("Two boards and a witness", 0)
	w.shell("edged config validate; systemctl enable edged")
	for i, b := range append(boards, w.flash()) {
		b.on(101 + i)
	}
	w.follow("4. Check and enable", 1)
	w.says(asAdmin+"--json status", `"first_may_fail":true,"second_may_fail":true`)
}
