package wiring

import (
	"context"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"edged/client"
	"edged/gossip"
	"edged/internal/finding"
	"edged/node/config"
	"edged/node/security/lock"
	"edged/record"
	"edged/transport/rpc"
	"edged/transport/wire"

	"github.com/coder/websocket"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The machines from which the tests of this file connect.
const (
	ownMachine    = "127.0.0.1"
	lanMachine    = "192.168.7.7"
	publicMachine = "203.0.113.9"
)

const firstUserRemedy = "sudo edgectl user add NAME"

// machineAt is a client's machine in a virtual test. header goes with each of its HTTP requests.
type machineAt struct {
	t      *testing.T
	addr   string
	header http.Header
}

func (m machineAt) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	return virtualNetwork.Host(m.addr).Dial(ctx, addr)
}

func (m machineAt) web() *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: m.dial, DisableKeepAlives: true}}
}

func (m machineAt) admin(n *testNode) client.Admin {
	dial := virtualNetwork.Host(m.addr).Dial
	return native(m.t, client.Config{Nodes: []string{n.Addrs().Native}, Dial: dial}).Admin()
}

// get returns the status and the body as an error, unless the status is 200.
func (m machineAt) get(n *testNode, path string) error {
	req, err := http.NewRequestWithContext(within(m.t), "GET", "http://"+n.Addrs().HTTP+path, nil)
	noErrors(m.t, err)
	if m.header != nil {
		req.Header = m.header
	}
	resp, err := m.web().Do(req)
	noErrors(m.t, err)
	body, err := io.ReadAll(resp.Body)
	noErrors(m.t, err, resp.Body.Close())
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%d %s", resp.StatusCode, body)
	}
	return nil
}

func (m machineAt) mqtt(n *testNode, listener int, v visitor) error {
	nc, err := m.dial(within(m.t), "tcp", n.mqtt.listeners[listener].ln.Addr().String())
	noErrors(m.t, err)
	return errorOf(v.connectBy(m.t, v.secure(m.t, nc)))
}

// connack returns the answer to a CONNECT of MQTT 5 as an error.
func (m machineAt) connack(n *testNode) error {
	nc, err := m.dial(within(m.t), "tcp", n.Addrs().MQTT)
	noErrors(m.t, err)
	noErrors(m.t, errorOf(nc.Write(mqttPacket(0x10, mqttText("MQTT")+"\x05\x02\x00\x00\x00"+mqttText("c")))))
	answer, err := io.ReadAll(nc)
	return errors.Join(fmt.Errorf("%q", answer), err, nc.Close())
}

func (m machineAt) webSocket(n *testNode) error {
	options := &websocket.DialOptions{HTTPClient: m.web(), HTTPHeader: m.header, Subprotocols: []string{"mqtt"}}
	ws, _, err := websocket.Dial(within(m.t), "ws://"+n.Addrs().MQTT, options)
	noErrors(m.t, err)
	defer func() { _ = ws.CloseNow() }() // The node may have closed it.
	return errorOf(visitor{}.connectBy(m.t, websocket.NetConn(m.t.Context(), ws, websocket.MessageBinary)))
}

func (m machineAt) kafka(n *testNode) error {
	c := kafkaClient(m.t, []*testNode{n}, kgo.Dialer(m.dial), kgo.RequestRetries(0))
	return errorOf(c.SeedBrokers()[0].Request(within(m.t), kmsg.NewPtrMetadataRequest()))
}

const everyWayIn = "native Kafka HTTP page metrics MQTT WebSocket"

// waysIn returns those of everyWayIn by which the machine is served without a password.
func (m machineAt) waysIn(n *testNode) string {
	results := []error{
		errorOf(m.admin(n).Metadata(within(m.t), nil)), m.kafka(n), m.get(n, "/topics"), m.get(n, "/"),
		m.get(n, "/metrics"), m.mqtt(n, 0, visitor{}), m.webSocket(n),
	}
	var served []string
	for i, way := range strings.Fields(everyWayIn) {
		if results[i] == nil {
			served = append(served, way)
		}
	}
	return strings.Join(served, " ")
}

func wantWaysIn(t *testing.T, n *testNode, addr, want string) {
	t.Helper()
	if got := (machineAt{t: t, addr: addr}).waysIn(n); got != want {
		t.Errorf("with open-to %v, %s gets in by %q, want %q", n.Config().OpenTo, addr, got, want)
	}
}

// startClosed starts a node with the default of open-to.
func startClosed(t *testing.T, change func(*Config)) *testNode {
	n := startNodeWith(t, t.TempDir(), func(c *Config, _ *Options) {
		c.OpenTo = config.Default().OpenTo
		change(c)
	}, 1)
	await(t, "a cluster", func() bool { return n.serves() && n.features.Pending() == nil })
	return n
}

func openTo(entries ...string) func(*Config) { return func(c *Config) { c.OpenTo = entries } }

func waitsForUser(n *testNode, addr string) bool {
	return slices.ContainsFunc(n.findings(), func(f finding.Finding) bool {
		return strings.Contains(f.What, addr) && strings.Contains(f.Do, firstUserRemedy)
	})
}

func TestClosed_aNodeWithoutUsersServesItsOwnMachineAndThoseOfOpenTo(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startClosed(t, func(*Config) {})
		for _, tc := range []struct {
			entries     []string
			lan, public string
		}{
			{nil, "", ""},
			{[]string{"lan"}, everyWayIn, ""},
			{[]string{"203.0.113.0/24"}, "", everyWayIn},
			{[]string{"all"}, everyWayIn, everyWayIn},
			{[]string{"none"}, "", ""},
		} {
			reloadWith(t, n, openTo(tc.entries...))
			wantWaysIn(t, n, ownMachine, everyWayIn)
			wantWaysIn(t, n, lanMachine, tc.lan)
			wantWaysIn(t, n, publicMachine, tc.public)
			if waits := waitsForUser(n, lanMachine); waits != (tc.lan == "") {
				t.Errorf("with open-to %v, the machine of the LAN is a finding: %v", tc.entries, waits)
			}
		}
		reloadWith(t, n, openTo("all"))
		noErrors(t, addUser(t, n, "ann", "secret"))
		wantWaysIn(t, n, lanMachine, "")
	})
}

func TestClosed_aRefusalNamesOnlyTheSafeRemedyAndHealthChecksStayOpen(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startClosed(t, func(*Config) {})
		guest := machineAt{t: t, addr: lanMachine}
		noErrors(t, guest.get(n, "/livez"), guest.get(n, "/readyz"))
		for way, err := range map[string]error{
			"MQTT 5": guest.connack(n),
			"page":   guest.get(n, "/"),
			"HTTP":   guest.get(n, "/topics"),
			"native": errorOf(guest.admin(n).Metadata(within(t), nil)),
		} {
			if text := fmt.Sprint(err); !strings.Contains(text, firstUserRemedy) || strings.Contains(text, "open-to") {
				t.Errorf("%s: %v", way, err)
			}
		}
	})
}

func TestClosed_aPasswordFileOrAnAnonymousListenerOpensOnlyItsPort(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startClosed(t, func(c *Config) { c.MQTTListeners = []string{"localhost:0 anonymous=yes"} })
		guest := machineAt{t: t, addr: publicMachine}
		noErrors(t, guest.mqtt(n, 1, visitor{}))
		wantWaysIn(t, n, publicMachine, "")

		file := filepath.Join(t.TempDir(), "passwd")
		hash := sha512.Sum512([]byte("secretsalt"))
		entry := "plc:$6$c2FsdA==$" + base64.StdEncoding.EncodeToString(hash[:]) + "\n"
		noErrors(t, os.WriteFile(file, []byte(entry), 0o600))
		reloadWith(t, n, func(c *Config) { c.MQTTUsers = file })
		noErrors(t, guest.mqtt(n, 0, visitor{user: "plc", password: "secret"}))
		wantWaysIn(t, n, publicMachine, "")
	})
}

func TestClosed_aRequestThroughAProxyIsFromAnotherMachine(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startClosed(t, func(*Config) {})
		const withoutHTTP = "native Kafka MQTT"
		for _, tc := range []struct{ entry, header, value, want string }{
			{"none", "X-Forwarded-For", ownMachine, withoutHTTP},
			{"none", "Via", "1.1 proxy", withoutHTTP},
			{"lan", "Forwarded", "for=" + publicMachine, withoutHTTP},
			{"lan", "X-Forwarded-For", lanMachine, everyWayIn},
			{"lan", "Via", "1.1 proxy", everyWayIn},
		} {
			reloadWith(t, n, openTo(tc.entry))
			proxy := machineAt{t: t, addr: ownMachine, header: http.Header{tc.header: {tc.value}}}
			if got := proxy.waysIn(n); got != tc.want {
				t.Errorf("%+v: served by %q", tc, got)
			}
		}
	})
}

func TestClosed_inAContainerLoopbackIsAnotherMachine(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		noErrors(t, os.Setenv("container", "podman")) // A virtual test has a process of its own.
		n := startClosed(t, func(*Config) {})
		wantWaysIn(t, n, ownMachine, "")
		reloadWith(t, n, openTo("127.0.0.0/8"))
		wantWaysIn(t, n, ownMachine, everyWayIn)
	})
}

func TestClosed_onlyTheOwnMachineOfAnOpenSiteAddsTheFirstUserOrARule(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startClosed(t, openTo("all"))
		rule := []wire.Rule{{User: "eve", Access: wire.Allow, Operation: "read", Kind: "topic", Name: "t"}}
		first := wire.PutUserRequest{Name: "eve", New: true}
		guest := machineAt{t: t, addr: lanMachine}.admin(n)
		for _, err := range []error{guest.ChangeRules(within(t), nil, rule), guest.PutUser(within(t), first, "pw")} {
			if !errors.Is(err, record.ErrRefused) || !strings.Contains(err.Error(), firstUserRemedy) {
				t.Errorf("the guest gets %v", err)
			}
		}
		byKafka := kadm.NewClient(kafkaClient(t, []*testNode{n}, kgo.Dialer(machineAt{addr: lanMachine}.dial)))
		scram := kadm.UpsertSCRAM{User: "eve", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "pw"}
		acl := kadm.NewACLs().Allow("User:eve").Topics("t").Operations(kadm.OpRead)
		noErrors(t, errorOf(byKafka.AlterUserSCRAMs(within(t), nil, []kadm.UpsertSCRAM{scram})),
			errorOf(byKafka.CreateACLs(within(t), acl.ResourcePatternType(kadm.ACLPatternLiteral))))
		if p := n.view.Picture().Policy(); len(p.Users)+len(p.Rules) > 0 {
			t.Errorf("the guest has added %+v", p)
		}
		owner := machineAt{t: t, addr: ownMachine}.admin(n)
		noErrors(t, owner.ChangeRules(within(t), nil, rule), owner.PutUser(within(t), first, "pw"))
	})
}

func TestClosed_onlyTheOwnMachineOfAnOpenSiteChangesTheSecret(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		secret, keys := writeSecret(t, "a"), newFenced(t).issue(t, "pi1", true)
		n := startClosed(t, func(c *Config) {
			c.OpenTo, c.ClusterSecretFile, c.TLSRequire = []string{"all"}, secret, config.RequireNone
			c.TLSCert, c.TLSKey, c.TLSCA = keys.Cert, keys.Key, keys.CA
		})
		change := func(addr string) error {
			return errorOf(machineAt{t: t, addr: addr}.admin(n).Revoke(within(t), wire.RevokeRequest{Secret: true}))
		}
		if err := change(lanMachine); !errors.Is(err, record.ErrRefused) {
			t.Errorf("the guest gets %v", err)
		}
		noErrors(t, change(ownMachine))
	})
}

// startOn starts a node on a machine of its own, and returns it with its log.
func startOn(t *testing.T, addr string, change func(*Config)) (*testNode, *follower) {
	const gossipPort = 7946
	host, log := virtualNetwork.Host(addr), &follower{}
	streams, streamsErr := host.Listen(gossipPort)
	packets, packetsErr := host.ListenPackets(gossipPort)
	noErrors(t, streamsErr, packetsErr)
	cfg := config.Default()
	cfg.DataDir, cfg.NodeName, cfg.Advertise, cfg.HTTPAddr = t.TempDir(), "pi"+addr[len(addr)-1:], addr, ":7480"
	change(&cfg)
	n, err := New(cfg, Options{
		FS: virtualDisk, Dial: host.Dial, Gossip: gossip.NewTransport(streams, packets, host.Dial),
		Listen: func(addr string) (net.Listener, error) { return host.Listen(portNumber(addr)) },
		Logger: slog.New(slog.NewTextHandler(io.MultiWriter(log, testLog{t}), nil)),
	})
	noErrors(t, err)
	tn := &testNode{Node: n, t: t, done: make(chan error, 1)}
	tn.runInBackground()
	return tn, log
}

func hasNodes(n *testNode, count int) func() bool {
	return func() bool { return len(n.view.Picture().NodesSorted()) == count && len(n.view.Up()) == count }
}

func TestClosed_aNodeWithoutASecretIsRefusedAndBothSidesNameTheRemedies(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		site, siteLog := startOn(t, "10.9.0.1", func(*Config) {})
		await(t, "the log names the first user", func() bool { return siteLog.saw(firstUserRemedy) })
		if r := (lock.Cluster{Nodes: []lock.Node{site.ownLock(rpc.Nothing{})}}).Report(); len(r.Warnings) > 0 {
			t.Errorf("a closed site has the warnings %+v", r.Warnings)
		}
		guest, guestLog := startOn(t, "10.9.0.2", func(c *Config) {
			c.Join, c.OpenTo = []string{"10.9.0.1:7946"}, []string{"all"}
		})
		for _, remedy := range []string{"edgectl pair", "cluster-secret-file"} {
			await(t, "both sides name "+remedy, func() bool {
				status := strings.Join(finding.Lines(site.findings()), "")
				return siteLog.saw(remedy) && guestLog.saw(remedy) &&
					strings.Contains(status, remedy) && strings.Contains(guest.member.Text(), remedy)
			})
		}
		if !hasNodes(site, 1)() {
			t.Fatal("the guest has joined")
		}
		reloadWith(t, site, openTo("lan"))
		<-time.After(time.Minute) // The guest tries again by then.
		await(t, "the open site takes the node", hasNodes(site, 2))

		// The site no longer lists the guest's network, and is still open.
		reloadWith(t, site, openTo("192.168.1.0/24"))
		virtualNetwork.Reset("10.9.0.1", "10.9.0.2")
		<-time.After(time.Minute)
		await(t, "the open site keeps its member", hasNodes(site, 2))

		reloadWith(t, site, openTo("none"))
		<-time.After(time.Minute)
		if len(site.view.Up()) != 1 {
			t.Error("the closed site keeps a member that has proved nothing")
		}
	})
}

func TestClosed_theMachineOfANodeIsServedWhileThatNodeIsConnected(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		secret := writeSecret(t, "a")
		nodes := startThree(t, func(c *Config) { c.ClusterSecretFile = secret })
		wantWaysIn(t, nodes[0], "10.9.0.3", everyWayIn)
		wantWaysIn(t, nodes[0], "10.9.0.4", "")
		nodes[2].stop()
		await(t, "the node is away", func() bool { return len(nodes[0].view.Up()) == 2 })
		wantWaysIn(t, nodes[0], "10.9.0.3", "")
	})
}

// startThree starts a cluster on the machines 10.9.0.1 to 10.9.0.3.
func startThree(t *testing.T, change func(*Config)) (nodes []*testNode) {
	for _, addr := range []string{"10.9.0.1", "10.9.0.2", "10.9.0.3"} {
		n, _ := startOn(t, addr, func(c *Config) {
			c.BootstrapExpect, c.Join = 3, []string{"10.9.0.1:7946"}
			change(c)
		})
		nodes = append(nodes, n)
	}
	awaitSettled(t, nodes)
	return nodes
}

func TestClosed_theMachineOfAnyNodeAddsTheFirstUserAlthoughItsClientKnowsAllNodes(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		secret := writeSecret(t, "a")
		nodes := startThree(t, func(c *Config) { c.ClusterSecretFile = secret })
		owner := machineAt{t: t, addr: "10.9.0.2"}.admin(nodes[1])
		noErrors(t, errorOf(owner.Metadata(within(t), nil)))
		rule := []wire.Rule{{User: "hall", Access: wire.Allow, Operation: "read", Kind: "topic", Name: "t"}}
		for range nodes {
			noErrors(t, owner.ChangeRules(within(t), nil, rule))
		}
		noErrors(t, owner.PutUser(within(t), wire.PutUserRequest{Name: "ann", New: true}, "pw"))
	})
}

func TestClosed_theMachineOfAWitnessIsRefusedAndItsNativeRequestsAreNoFinding(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		secret := writeSecret(t, "a")
		n, _ := startOn(t, "10.9.0.1", func(c *Config) { c.ClusterSecretFile = secret })
		await(t, "a cluster", func() bool { return n.serves() && n.features.Pending() == nil })
		startOn(t, "10.9.0.2", func(c *Config) {
			c.ClusterSecretFile, c.Join, c.Role = secret, []string{"10.9.0.1:7946"}, "witness"
		})
		await(t, "the witness has joined", hasNodes(n, 2))
		err := errorOf(machineAt{t: t, addr: "10.9.0.2"}.admin(n).Metadata(within(t), nil))
		if !errors.Is(err, record.ErrForbidden) || waitsForUser(n, "10.9.0.2") {
			t.Errorf("the answer is %v, and the findings are %v", err, n.findings())
		}
		wantWaysIn(t, n, "10.9.0.2", "")
		if !waitsForUser(n, "10.9.0.2") {
			t.Error("the clients of other protocols are no finding")
		}
	})
}

func TestClosed_aRefusedFirstUserChangesNothing(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startThree(t, openTo("lan"))
		first := wire.PutUserRequest{Name: "eve", New: true}
		rule := []wire.Rule{{User: "eve", Access: wire.Allow, Operation: "read", Kind: "topic", Name: "t"}}
		guest := machineAt{t: t, addr: lanMachine}.admin(nodes[0])
		for _, err := range []error{guest.PutUser(within(t), first, "pw"), guest.ChangeRules(within(t), nil, rule)} {
			if !strings.Contains(fmt.Sprint(err), firstUserRemedy) {
				t.Errorf("the guest gets %v", err)
			}
		}
		err := machineAt{t: t, addr: "10.9.0.1"}.admin(nodes[0]).PutUser(within(t), first, "pw")
		if !strings.Contains(fmt.Sprint(err), "cluster-secret-file") {
			t.Errorf("the owner of nodes without a secret gets %v", err)
		}
		if slices.ContainsFunc(nodes, func(n *testNode) bool { return n.admission.HadUsers() }) {
			t.Error("a node has noted that the cluster may have users")
		}
	})
}
