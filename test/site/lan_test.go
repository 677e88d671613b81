//go:build linux

package site

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"edged/test/kit/nodeproc"
)

// This file has the network of a story that runs as root. Other stories run on loopback.

// ownNetwork is set in the environment of a test process that has a network namespace of its own.
const ownNetwork = "EDGED_SITE_OWN_NETWORK"

// runInOwnNetwork runs the tests in a process with a network namespace of its own, and returns their exit code.
func runInOwnNetwork() int {
	// A cable may outlast its story, and has only an IPv6 address. The C library then resolves no IPv4 address for kcat,
	// unless the namespace has one beside 127.0.0.1.
	const prepare = `ip link set lo up; ip address add 127.0.0.2/8 dev lo; exec "$@"`
	cmd := exec.Command("sh", slices.Concat([]string{"-ec", prepare, "sh"}, os.Args)...)
	cmd.Env = append(os.Environ(), ownNetwork+"=1")
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Run(); err != nil {
		fmt.Fprintln(os.Stderr, "the tests in their own network, which needs root:", err)
		return 1
	}
	return 0
}

// freeLANs has the numbers of the networks that no story uses.
var freeLANs = func() chan int {
	numbers := make(chan int, storiesAtOnce)
	for number := range storiesAtOnce {
		numbers <- number
	}
	return numbers
}()

// lan is a switch. The clients are on its bridge, and each machine has a cable to it.
type lan struct {
	number int
	ports  []*port
}

// These are the last numbers of addresses.
const (
	clientsHost = 1
	sharedHost  = 20
	firstHost   = 21
)

func (s *site) newLAN() *lan {
	l := &lan{number: <-freeLANs}
	s.t.Cleanup(func() {
		defer func() { freeLANs <- l.number }()
		s.check(shell("ip", "link", "delete", l.bridge()))
	})
	// Without an address of its own, a bridge changes its MAC address as cables come and go.
	s.check(shell("ip", "link", "add", l.bridge(), "address", "02:00:00:00:00:01", "up", "type", "bridge"))
	s.check(shell("ip", "address", "add", l.ip(clientsHost)+"/24", "dev", l.bridge()))
	return l
}

func (l *lan) bridge() string     { return fmt.Sprint("lan", l.number) }
func (l *lan) ip(host int) string { return fmt.Sprintf("10.79.%d.%d", l.number, host) }

// defaultPorts returns the addresses of a node with the default ports. ip may be empty.
func defaultPorts(ip string) nodeproc.Addresses {
	return nodeproc.Addresses{
		Native: ip + ":7400", Gossip: ip + ":7946", Kafka: ip + ":9092", HTTP: ip + ":7480", MQTT: ip + ":1883",
	}
}

// port is the network namespace of a machine.
type port struct {
	of *machine
	ip string
	// keeper is the process that keeps the namespace.
	keeper *nodeproc.Process
}

// plugIn gives a machine a network namespace and a cable.
func (l *lan) plugIn(m *machine) *port {
	s := m.site
	line := []string{"unshare", "--net", "sh", "-ec", "ip link set lo up; echo made; exec sleep infinity"}
	log := filepath.Join(s.newDir("port"), "log")
	keeper, err := nodeproc.Start(nodeproc.Command{Line: line, Log: log})
	s.check(err)
	s.t.Cleanup(keeper.Kill)
	s.await(m.name+" has a network namespace", func() error {
		if said := nodeproc.ReadLog(log); said != "made\n" {
			return errors.New(said)
		}
		return nil
	})
	p := &port{of: m, ip: l.ip(firstHost + len(l.ports)), keeper: keeper}
	l.ports = append(l.ports, p)
	pid := strconv.Itoa(keeper.PID())
	s.check(shell("ip", "link", "add", "cable"+pid, "up", "master", l.bridge(),
		"type", "veth", "peer", "name", "eth0", "netns", pid))
	s.check(shell(p.inside("sh", "-ec", "ip address add "+p.ip+"/24 dev eth0; ip link set eth0 up")...))
	return p
}

// inside returns a command line that runs in the namespace.
func (p *port) inside(line ...string) []string {
	return slices.Concat([]string{"nsenter", "--net", "--target", strconv.Itoa(p.keeper.PID())}, line)
}

// machinesWith returns the machines whose interfaces have an address, whether they are members or not.
func (l *lan) machinesWith(ip string) (machines []*machine, err error) {
	for _, p := range l.ports {
		line := p.inside("ip", "-brief", "address", "show", "to", ip)
		out, err := exec.Command(line[0], line[1:]...).Output()
		if err != nil {
			return nil, err
		}
		if strings.Contains(string(out), ip) {
			machines = append(machines, p.of)
		}
	}
	return machines, nil
}
