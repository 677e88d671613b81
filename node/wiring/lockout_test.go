package wiring

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"edged/internal/finding"
	"edged/internal/system/statefile"
	"edged/node/board"
	"edged/node/metadata"
	"edged/node/metadata/certledger"
	"edged/node/security/pairing"
	"edged/record"
	"edged/transport/secure"
	"edged/transport/wire"
)

// pairedSite is a cluster whose nodes have the files that pairing leaves. Its fenced makes certificates of the first
// authority, as a card with that ca.key can.
type pairedSite struct {
	*fenced
	t *testing.T
	// ownAuthority is true if the authority is the owner's, so that no card has its key.
	ownAuthority bool
	// plainClients is true if clients on other machines need no TLS.
	plainClients bool
	// stuck makes each replacement of the authority fail.
	stuck atomic.Bool
	// native has the address of each node by its name, for a restart.
	native map[string]string
}

var errStuck = errors.New("the replacement is stuck")

func newPairedSite(t *testing.T, ownAuthority bool) *pairedSite {
	t.Helper()
	s := &pairedSite{fenced: newFenced(t), t: t, ownAuthority: ownAuthority, native: map[string]string{}}
	if ownAuthority {
		return s
	}
	made, err := pairing.NewAuthority()
	if err != nil {
		t.Fatal(err)
	}
	s.authority = made
	return s
}

// add pairs nodes. The name "witness" makes a witness.
func (s *pairedSite) add(names ...string) *pairedSite {
	s.t.Helper()
	ring, err := pairing.OpenKeyring(&certledger.Ledger{}, s.authority, time.Time{})
	if err != nil {
		s.t.Fatal(err)
	}
	for _, name := range names {
		hosts := []string{"127.0.0.1", "localhost"}
		cert, err := ring.Issue(pairing.Subject{Name: name, Hosts: hosts, Witness: name == "witness"})
		var result pairing.Result
		result.SetSecrets([][]byte{s.first})
		result.SetCertificate(s.authority.Cert, cert)
		if !s.ownAuthority && name != "witness" {
			result.SetAuthorityKey(s.authority.Key)
		}
		if s.plainClients {
			result.Set("tls-require", "none")
		}
		dir := s.t.TempDir()
		if err := errors.Join(err, result.Save(statefile.OnDisk(dir))); err != nil {
			s.t.Fatal(err)
		}
		s.native[name] = lastingAddr(s.t)
		s.nodes = append(s.nodes, s.start(name, dir))
		awaitReady(s.t, s.nodes[len(s.nodes)-1])
	}
	await(s.t, "the ledger has all nodes", func() bool {
		return len(s.nodes[0].view.Picture().Ledger().Known) == len(s.nodes)
	})
	time.Sleep(time.Minute) // The nodes share out the votes.
	return s
}

func (s *pairedSite) start(name, dir string) *testNode {
	var join []string
	if len(s.nodes) > 0 && dirOf(s.nodes[0]) != dir {
		join = []string{s.nodes[0].Addrs().Gossip}
	}
	n := newNodeWith(s.t, dir, func(c *Config, _ *Options) {
		c.NodeName, c.NativeAddr = name, s.native[name]
		if name == "witness" {
			c.Role = name
		}
	}, 0, join...)
	n.pairer.Propose = func(ctx context.Context, cmd metadata.Command) (metadata.ProducerIDBlock, error) {
		if c, ok := cmd.(*metadata.ChangeLedger); ok && c.Next != nil && s.stuck.Load() {
			return metadata.ProducerIDBlock{}, errStuck
		}
		return n.proposer.Propose(ctx, cmd)
	}
	n.runInBackground()
	return n
}

// restart starts a node that has stopped.
func (s *pairedSite) restart(i int) {
	s.nodes[i] = s.start(s.nodes[i].cfg.NodeName, dirOf(s.nodes[i]))
}

// removeLast lets the last node die, and removes it.
func (s *pairedSite) removeLast() (removed *testNode, left []*testNode) {
	s.t.Helper()
	removed, left = s.nodes[len(s.nodes)-1], s.nodes[:len(s.nodes)-1]
	removed.stop()
	s.removeAway(removed)
	return removed, left
}

func (s *pairedSite) removeAway(n *testNode) {
	s.t.Helper()
	await(s.t, "it is away", func() bool { return !s.nodes[0].view.Up()[n.view.Self()] })
	r, err := remove(s.t, s.nodes[0], wire.RemoveNodeRequest{Node: n.view.Self(), Force: true})
	if err != nil || !r.Removed {
		s.t.Fatalf("%+v, %v", r, err)
	}
}

// admits reports whether a node answers a client with a certificate.
func (s *pairedSite) admits(n *testNode, files secure.Files) bool {
	_, err := kafkaConn(s.t, n, files)
	return err == nil
}

// cardOf returns a copy of the certificate that a node has now.
func (s *pairedSite) cardOf(n *testNode) secure.Files {
	text, err := os.ReadFile(filepath.Join(dirOf(n), pairing.Dir, pairing.CertFile))
	if err != nil {
		s.t.Fatal(err)
	}
	file := s.write(s.t, "card of "+n.cfg.NodeName, text)
	return secure.Files{Cert: file, Key: file, CA: s.write(s.t, "ca.crt", s.authority.Cert)}
}

// device returns the certificate of a client that has connected.
func (s *pairedSite) device(name string) secure.Files {
	s.t.Helper()
	files := s.issue(s.t, name, false)
	if !s.admits(s.nodes[0], files) {
		s.t.Fatalf("%s is refused", name)
	}
	return files
}

func lockoutFinding(n *testNode) string {
	isOther := func(f finding.Finding) bool { return f.Code != finding.Lockout }
	return strings.Join(finding.Lines(slices.DeleteFunc(n.findings(), isOther)), " ")
}

// awaitLockedOut waits until nodes refuse all that the card of a removed node has or can make, and admit the devices.
func (s *pairedSite) awaitLockedOut(removed *testNode, nodes []*testNode, devices ...secure.Files) {
	s.t.Helper()
	card, forged := s.cardOf(removed), s.issue(s.t, "forged", false)
	saved, _ := os.ReadFile(filepath.Join(dirOf(removed), "cluster-secret")) // Only a changed secret has this file.
	for _, n := range nodes {
		await(s.t, "the lockout", func() bool {
			state, _ := n.pairer.Lockout(within(s.t), removed.view.Self())
			return state.Done && !bytes.Equal(n.ports.trust.GossipKeys([][]byte{s.first})[0], s.first)
		})
		if s.admits(n, card) || (!s.ownAuthority && s.admits(n, forged)) {
			s.t.Errorf("%s admits the card", n.cfg.NodeName)
		}
		if slices.ContainsFunc(devices, func(d secure.Files) bool { return !s.admits(n, d) }) {
			s.t.Errorf("%s refuses a device", n.cfg.NodeName)
		}
		if text := lockoutFinding(n); text != "" {
			s.t.Errorf("a finding stays: %s", text)
		}
		await(s.t, "the nodes that stay are linked", func() bool { return len(n.view.Up()) == len(nodes) })
	}
	if len(saved) > 0 {
		s.t.Error("the removed node has got the new secret")
	}
}

func TestLockout_aRemovalEndsTheCardAndKeepsNameAndDevices(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		s := newPairedSite(t, false).add("pi1", "pi2", "pi3")
		boiler := s.device("boiler")
		dead, left := s.nodes[2], s.nodes[:2]
		lose(t, s.nodes[2:], left)
		pump := s.device("pump") // A theft would make it suspect.
		s.removeAway(dead)
		s.awaitLockedOut(dead, left, boiler, pump)
		time.Sleep(time.Minute)
		p := left[0].view.Picture()
		if r := p.Revocations(); p.Ledger().Generation != 1 || len(r.Replaced) != 1 || len(r.Certificates) != 0 {
			t.Errorf("want one new authority, one new secret and no revoked name: %d, %+v", p.Ledger().Generation, r)
		}
	})
}

func TestLockout_anEventAndTheRefusalOfAnUnseenCertificateNameTheRemedies(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		s := newPairedSite(t, false).add("pi1", "pi2", "pi3")
		spare, lost := s.issue(t, "spare", false), s.issue(t, "lost", false)
		dead, left := s.removeLast()
		s.awaitLockedOut(dead, left)
		noErrors(t, errorOf(left[0].Broker().Revoke(within(t), wire.RevokeRequest{Name: "lost"})))
		for _, files := range []secure.Files{spare, lost, s.cardOf(dead)} {
			_, err := tlsConn(t, left[0].Addrs().MQTT, files, connectMQTT)
			if err == nil || s.admits(left[0], files) {
				t.Fatalf("%s gets in", files.Cert)
			}
		}
		synctest.Wait()
		var advised []string
		for _, line := range left[0].ports.auth.Refusals() {
			if strings.Contains(line.Advice, "`edgectl cert allow FILE`") && line.User != "forged" {
				advised = append(advised, string(line.Protocol)+" "+line.User)
			}
		}
		slices.Sort(advised)
		if !slices.Equal(advised, []string{"Kafka lost", "Kafka spare", "MQTT lost", "MQTT spare"}) {
			t.Errorf("cert allow is the advice for %q", advised)
		}
		saysWhatToDo := func(e board.Event) bool {
			namesNode := strings.Contains(e.Text, "replaced its authority to lock out the removed node pi3")
			return e.Kind == board.EventChange && namesNode && strings.Contains(e.Text, "save the keys again")
		}
		first, _ := left[0].board.Events.After(0)
		second, _ := left[1].board.Events.After(0)
		if events := slices.Concat(first, second); !slices.ContainsFunc(events, saysWhatToDo) {
			t.Errorf("the events are %+v", events)
		}
	})
}

func TestLockout_aNodeThatRemovesItselfIsLockedOut(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		s := newPairedSite(t, false).add("pi1", "pi2", "pi3")
		slices.SortFunc(s.nodes, func(a, b *testNode) int { return int(a.view.Self()) - int(b.view.Self()) })
		first, boiler := s.nodes[0], s.device("boiler")
		time.Sleep(time.Second)
		// The node may end before it answers.
		_, _ = remove(t, first, wire.RemoveNodeRequest{Node: first.view.Self(), Force: true})
		s.awaitLockedOut(first, s.nodes[1:], boiler)
	})
}

func TestLockout_followsARecovery(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		s := newPairedSite(t, false).add("pi1", "pi2", "pi3")
		boiler := s.device("boiler")
		lose(t, s.nodes[1:], s.nodes[:1])
		recoverOn(t, s.nodes[0])
		for _, lost := range s.nodes[1:] {
			s.awaitLockedOut(lost, s.nodes[:1], boiler)
		}
	})
}

func TestLockout_aNodeThatReturnsStopsAndTheClusterRemembersItsRecords(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		s := newPairedSite(t, false).add("pi1", "pi2", "pi3")
		dead, left := s.removeLast()
		s.awaitLockedOut(dead, left)
		s.restart(2)
		if err := s.nodes[2].ended(t); !errors.Is(err, metadata.ErrNodeBanned) {
			t.Errorf("the node has ended with %v", err)
		}
		time.Sleep(2 * time.Minute)
		said := strings.Join(finding.Lines(slices.Concat(left[0].findings(), left[1].findings())), " ")
		if !strings.Contains(said, "may hold records") || !strings.Contains(said, "put-back "+dirOf(dead)) {
			t.Errorf("the cluster says %q", said)
		}
	})
}

func TestLockout_coversAWitnessAndGivesItNoKey(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		s := newPairedSite(t, false).add("pi1", "pi2", "witness", "pi3")
		dead, left := s.removeLast()
		s.awaitLockedOut(dead, left)
		witness := left[2]
		if _, err := os.Stat(filepath.Join(dirOf(witness), pairing.Dir, pairing.CAKeyFile)); err == nil {
			t.Error("the witness has a key of the authority")
		}
		s.nodes = left
		s.removeLast()
		await(t, "the witness is refused", func() bool { return !s.admits(left[0], s.cardOf(witness)) })
	})
}

func TestLockout_aNodeThatWasAwayComesBack(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		s := newPairedSite(t, false).add("pi1", "pi2", "pi3", "pi4", "pi5")
		s.nodes[3].stop()
		dead, left := s.removeLast()
		s.awaitLockedOut(dead, left[:3])
		s.restart(3)
		s.awaitLockedOut(dead, left)
	})
}

// The removal does not wait, a finding names the remedy, and the attempts do not use up the secrets.
func TestLockout_goesOnAfterARestartOfAllNodes(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		s := newPairedSite(t, false).add("pi1", "pi2", "pi3")
		s.stuck.Store(true)
		dead, left := s.removeLast()
		time.Sleep(time.Minute)
		for _, n := range left {
			text := lockoutFinding(n)
			for _, want := range []string{"pi3", errStuck.Error(), "remove --stolen " + dead.view.Self().String()} {
				if !strings.Contains(text, want) {
					t.Errorf("the finding %q lacks %q", text, want)
				}
			}
		}
		if changes := len(left[0].view.Picture().Revocations().Replaced); changes > len(left) {
			t.Errorf("the secret was changed %d times", changes)
		}
		for _, n := range left {
			n.stop()
		}
		s.stuck.Store(false)
		s.restart(0)
		s.restart(1)
		s.awaitLockedOut(dead, left)
	})
}

func TestLockout_keepsTheAuthorityOfTheOwner(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		s := newPairedSite(t, true).add("pi1", "pi2", "pi3")
		dead, left := s.removeLast()
		s.awaitLockedOut(dead, left, s.issue(t, "unseen", false), s.issue(t, "pi3", true))
		if generation := left[0].view.Picture().Ledger().Generation; generation != 0 {
			t.Errorf("the authority was replaced %d times", generation)
		}
	})
}

// A lone node with the files of an earlier day is what a restore with saved keys leaves.
func TestLockout_keysFromBeforeARemovalStillPair(t *testing.T) {
	t.Parallel()
	for name, savedOn := range map[string]int{"saved on the survivor": 0, "saved on the removed node": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtualOnFiles(t, func(t *testing.T) {
				s := newPairedSite(t, false).add("pi1", "pi2")
				boiler := s.device("boiler")
				saved := map[string][]byte{}
				for _, name := range []string{pairing.CAFile, pairing.CAKeyFile, pairing.CertFile} {
					saved[name], _ = os.ReadFile(filepath.Join(dirOf(s.nodes[savedOn]), pairing.Dir, name))
				}
				dead, left := s.removeLast()
				s.awaitLockedOut(dead, left, boiler)
				left[0].stop()
				for name, text := range saved {
					if err := os.WriteFile(filepath.Join(dirOf(left[0]), pairing.Dir, name), text, 0o600); err != nil {
						t.Fatal(err)
					}
				}
				s.restart(0)
				time.Sleep(time.Second)
				s.awaitLockedOut(dead, left, boiler)
				if generation := left[0].view.Picture().Ledger().Generation; generation != 2 {
					t.Errorf("the node has no authority of its own: generation %d", generation)
				}
				if !s.admits(left[0], s.cardOf(left[0])) {
					t.Error("a new node would refuse the certificate of this one")
				}
			})
		})
	}
}

func TestLockout_aGuestOfAnOpenSiteChangesNoKey(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		s := newPairedSite(t, false)
		s.plainClients = true
		s.add("pi1", "pi2", "pi3")
		n, last := s.nodes[0], s.nodes[2].view.Self()
		keyFile := filepath.Join(dirOf(n), pairing.Dir, pairing.CAKeyFile)
		key, err := os.ReadFile(keyFile)
		noErrors(t, err)
		guest := machineAt{t: t, addr: lanMachine}.admin(n)
		wantRefusal := func(what string, err error) {
			if !errors.Is(err, record.ErrRefused) || !strings.Contains(err.Error(), firstUserRemedy) {
				t.Errorf("%s gives the guest %v", what, err)
			}
		}
		removal := wire.RemoveNodeRequest{Node: last, Force: true}
		wantRefusal("a removal", errorOf(guest.RemoveNode(within(t), removal)))
		wantRefusal("a theft", errorOf(guest.RemoveNode(within(t), wire.RemoveNodeRequest{Node: last, Stolen: true})))
		wantRefusal("a node's revocation", errorOf(guest.Revoke(within(t), wire.RevokeRequest{Node: last})))
		wantRefusal("a new authority", errorOf(pairing.Replace.Call(within(t), guest, pairing.ReplaceRequest{})))
		time.Sleep(time.Minute)
		p := n.view.Picture()
		if r := p.Revocations(); p.Ledger().Generation != 0 || r.Secret != nil || len(r.Certificates) > 0 {
			t.Errorf("the guest has changed the keys: generation %d, %+v", p.Ledger().Generation, r)
		}
		if now, _ := os.ReadFile(keyFile); !bytes.Equal(now, key) || p.Node(last).Leaving {
			t.Error("a refused command has taken its first step")
		}

		// What changes no key of the cluster stays open.
		noErrors(t, errorOf(pairing.Allow.Call(within(t), guest, pairing.AllowRequest{Sum: certledger.Sum{1}})),
			errorOf(guest.Revoke(within(t), wire.RevokeRequest{Name: "lamp"})))

		lose(t, s.nodes[2:], s.nodes[:2])
		noErrors(t, errorOf(machineAt{t: t, addr: ownMachine}.admin(n).RemoveNode(within(t), removal)))
		s.awaitLockedOut(s.nodes[2], s.nodes[:2])
		wantRefusal("the switch", errorOf(pairing.Switch.Call(within(t), guest, struct{}{})))
	})
}

func TestLockout_aGuestOfAnOpenSiteStillRemovesANodeThatIsNotPaired(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		lose(t, nodes[2:], nodes[:2])
		guest := machineAt{t: t, addr: lanMachine}.admin(nodes[0])
		r, err := guest.RemoveNode(within(t), wire.RemoveNodeRequest{Node: nodes[2].view.Self(), Force: true})
		if err != nil || !r.Removed {
			t.Errorf("%+v, %v", r, err)
		}
	})
}

func TestUsers_aRemovalRevokesTheCertificatesOfThatName(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		s := newPairedSite(t, false).add("pi1", "pi2")
		n := s.nodes[0]
		for _, name := range []string{"admin", "ann", "bob", "pi2"} {
			if err := addUser(t, n, name, "a long password"); err != nil {
				t.Fatal(err)
			}
		}
		ended := map[string]secure.Files{"ann": s.device("ann"), "pi2": s.device("pi2")}
		ended["bob"] = s.issue(t, "bob", false) // The cluster has never seen it.
		neverUser := s.device("boiler")
		time.Sleep(time.Second)
		err := errors.Join(
			n.Broker().RemoveUser(within(t), wire.RemoveUserRequest{Name: "ann"}),
			n.Broker().RemoveUser(within(t), wire.RemoveUserRequest{Name: "pi2"}),
			// Kafka's port removes users by this command.
			n.users.Change(within(t), &metadata.RemoveUser{Name: "bob", KeepLast: true}),
			n.users.Change(within(t), &metadata.RemoveUser{Name: "boiler", KeepLast: true}),
		)
		lastErr := n.users.Change(within(t), &metadata.RemoveUser{Name: "admin", KeepLast: true})
		if err != nil || !errors.Is(lastErr, record.ErrRefused) {
			t.Fatal(err, lastErr)
		}
		time.Sleep(time.Second)
		for _, n := range s.nodes {
			for name, files := range ended {
				if s.admits(n, files) {
					t.Errorf("%s admits the removed user %s", n.cfg.NodeName, name)
				}
			}
			stay := []secure.Files{neverUser, s.issue(t, "admin", false), s.cardOf(s.nodes[1])}
			if i := slices.IndexFunc(stay, func(f secure.Files) bool { return !s.admits(n, f) }); i >= 0 {
				t.Errorf("%s refuses %s", n.cfg.NodeName, stay[i].Cert)
			}
		}
	})
}
