//go:build linux

package main

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// This file tests that no installer replaces an open node by surprise.

const (
	noUsers      = "[]"
	theVariable  = "EDGED_OPEN_TO=lan"
	dropInFolder = "etc/systemd/system/edged.service.d"
)

// upgraders are the two ways to begin an upgrade, by the directory of the programs that they replace.
var upgraders = map[string]func(machine) *exec.Cmd{
	"usr/bin":       func(m machine) *exec.Cmd { return m.script("preinst", "upgrade", "0.12.0") },
	"usr/local/bin": func(m machine) *exec.Cmd { return m.makeCommand("install") },
}

// installOld installs a shell as edged, which knows no open-to, and an edgectl that lists users at the node's socket.
func (m machine) installOld(bin, users string) {
	m.t.Helper()
	shell, err := os.ReadFile("/bin/sh")
	if err != nil {
		m.t.Fatal(err)
	}
	m.write(bin+"/edged", string(shell))
	m.write(bin+"/edgectl", "#!/bin/sh\n[ \"$2\" = '"+m.root+"/mnt/my ssd/edged.sock' ] && echo '"+users+"'\n")
}

// startOld runs the installed program until the test ends. Like a node, it holds the lock of its data directory.
func (m machine) startOld(bin string, variables ...string) {
	m.t.Helper()
	const lock = "mnt/my ssd/store/LOCK"
	m.write(lock, "")
	node := exec.Command(filepath.Join(m.root, bin, "edged"), "-c", `exec 3<"$0"; echo; read -r _`, m.root+"/"+lock)
	node.Env = append([]string{}, variables...)
	input, err := node.StdinPipe()
	if err != nil {
		m.t.Fatal(err)
	}
	output, err := node.StdoutPipe()
	if err != nil {
		m.t.Fatal(err)
	}
	if err := node.Start(); err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() {
		_ = input.Close()
		_ = node.Wait() // The end of its input ends it, with a failure.
	})
	if _, err := bufio.NewReader(output).ReadString('\n'); err != nil {
		m.t.Fatal(err)
	}
}

func TestUpgrade_refusesARunningOpenNodeUntilThePrintedCommandsAreTyped(t *testing.T) {
	for bin, upgrade := range upgraders {
		m := unpacked(t)
		m.installOld(bin, noUsers)
		m.write(settingsPath, "#open-to = [\"lan\"]\n")
		m.write(dropInFolder+"/own.conf", "#Environment="+theVariable+"\nEnvironment=EDGED_OPEN_TO=\n")
		m.startOld(bin)
		old := m.read(bin + "/edged")
		said, err := upgrade(m).CombinedOutput()
		if err == nil || m.read(bin+"/edged") != old {
			t.Fatalf("the node in %s is replaced:\n%s", bin, said)
		}
		here := strings.NewReplacer("sudo systemctl", ":", "sudo ", "", " /etc/", " "+m.root+"/etc/")
		for line := range strings.Lines(string(said)) {
			if !strings.HasPrefix(line, "  ") {
				continue
			}
			if out, err := exec.Command("sh", "-c", here.Replace(line)).CombinedOutput(); err != nil {
				t.Fatalf("%s: %v: %s", line, err, out)
			}
		}
		if said, err := upgrade(m).CombinedOutput(); err != nil || strings.Contains(string(said), theVariable) {
			t.Errorf("with the setting, the upgrade of %s ends with %v:\n%s", bin, err, said)
		}
	}
}

func TestMakeInstall_refusesToTakeThePlaceOfThePackagesOpenNode(t *testing.T) {
	m := unpacked(t)
	m.installOld("usr/bin", noUsers)
	m.startOld("usr/bin")
	if said, err := m.makeCommand("install").CombinedOutput(); err == nil || m.has("usr/local") {
		t.Errorf("make install says:\n%s", said)
	}
}

func TestUpgrade_onlyWarnsOfANodeThatItCannotAsk(t *testing.T) {
	for name, prepare := range map[string]func(m machine, bin string){
		"stopped": func(m machine, bin string) { m.installOld(bin, noUsers) },
		"removed": func(m machine, _ string) { m.write(tracesOfData[0], "") },
		"silent": func(m machine, bin string) {
			m.installOld(bin, noUsers)
			m.write(bin+"/edgectl", "#!/bin/sh\nexit 1\n")
			m.startOld(bin)
		},
	} {
		for bin, upgrade := range upgraders {
			m := unpacked(t)
			prepare(m, bin)
			if said, err := upgrade(m).CombinedOutput(); err != nil || !strings.Contains(string(said), theVariable) {
				t.Errorf("a %s node in %s: %v\n%s", name, bin, err, said)
			}
		}
	}
}

func TestUpgrade_saysNothingWhereNobodyIsCutOff(t *testing.T) {
	running := func(users string, files map[string]string, variables ...string) func(machine, string) {
		return func(m machine, bin string) {
			m.installOld(bin, users)
			for name, text := range files {
				m.write(name, text)
			}
			m.startOld(bin, variables...)
		}
	}
	for name, prepare := range map[string]func(m machine, bin string){
		"no node":         func(machine, string) {},
		"a newer release": func(m machine, bin string) { m.write(bin+"/edged", "#!/bin/sh\necho ' --open-to'\n") },
		"users":           running(`[{"name":"ann"}]`, nil),
		"a variable":      running(noUsers, nil, "EDGED_OPEN_TO=none"),
		"a line":          running(noUsers, map[string]string{settingsPath: `open-to = ["lan"]`}),
		"a file of variables": running(noUsers, map[string]string{
			dropInFolder + "/own.conf": "EnvironmentFile=-/etc/default/edged\n", "etc/default/edged": theVariable,
		}),
	} {
		for bin, upgrade := range upgraders {
			m := unpacked(t)
			prepare(m, bin)
			if said, err := upgrade(m).CombinedOutput(); err != nil || strings.Contains(string(said), theVariable) {
				t.Errorf("with %s in %s: %v\n%s", name, bin, err, said)
			}
		}
	}
}

func TestInstall_namesTheFirstUser(t *testing.T) {
	if said := unpacked(t).run("postinst", "configure", ""); !strings.Contains(said, "sudo edgectl user add NAME") {
		t.Errorf("the package says:\n%s", said)
	}
}

func TestMakeRun_opensLoopbackOrOnRequestTheLAN(t *testing.T) {
	for open, want := range map[string]string{"OPEN=": "EDGED_OPEN_TO=127.0.0.0/8,::1/128\n", "OPEN=1": theVariable} {
		said, err := unpacked(t).makeCommand("run", open).CombinedOutput()
		if err != nil || !strings.Contains(string(said), want) {
			t.Errorf("with %s the node has the variables: %v\n%s", open, err, said)
		}
	}
}

func TestUpgrade_refusesANodeThatKnowsOpenToOnlyInASystemContainer(t *testing.T) {
	for kind, isRefused := range map[string]bool{"lxc\n": true, "wsl\n": false} {
		for bin, upgrade := range upgraders {
			m := unpacked(t)
			m.installOld(bin, noUsers)
			m.startOld(bin)
			m.write("run/systemd/container", kind)
			// The running process keeps its program. The new file answers as release 0.13 does.
			program := filepath.Join(m.root, bin, "edged")
			if err := os.Remove(program); err != nil {
				t.Fatal(err)
			}
			m.write(bin+"/edged", "#!/bin/sh\necho ' --open-to'\n")
			if said, err := upgrade(m).CombinedOutput(); (err != nil) != isRefused {
				t.Errorf("in %q, the upgrade of %s ends with %v:\n%s", kind, bin, err, said)
			}
		}
	}
}
