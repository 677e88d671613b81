package wiring

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"edged/client"
	"edged/internal/progress"
	"edged/internal/rights"
	"edged/node/config"
	"edged/node/metadata"
	"edged/node/retention/unread"
	"edged/node/serve"
	"edged/record"
	"edged/transport/peer"
	"edged/transport/rpc"
	"edged/transport/secure"
	"edged/transport/wire"
)

// The stranger connects through loopback, where clients need no TLS.
func TestCredentials_theSecretAloneMakesNoNode(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		files, _ := fleetKeys(t)
		secret := writeSecret(t, "s")
		stranger := startNodeWith(t, t.TempDir(), withUsers(secret), 3)
		for _, require := range []string{config.RequireTLS, config.RequireNone} {
			n := startClusterWith(t, 1, func(c *Config, _ *Options) {
				c.ClusterSecretFile, c.TLSCert, c.TLSKey, c.TLSCA, c.TLSRequire = secret, files.Cert, files.Key, files.CA, require
			})[0]
			await(t, "the refusal with tls-require "+require, func() bool {
				_, _, err := stranger.askInfo(within(t), n.Addrs().Native)
				return errors.Is(err, peer.ErrUnproven)
			})
			if err := addUser(t, n, "ann", "secret"); err != nil {
				t.Fatal(err)
			}
			cl := native(t, client.Config{Nodes: []string{n.Addrs().Native}, Dial: stranger.ports.trust.DialNode})
			if _, err := cl.Admin().Users(within(t)); !errors.Is(err, record.ErrNotSignedIn) {
				t.Errorf("a native client with the secret: %v", err)
			}
		}
	})
}

func TestCredentials_aBackupHasNoSecret(t *testing.T) {
	t.Parallel()
	n := startFenced(t, "a").nodes[0]
	if _, err := n.ports.trust.Revoke(within(t), wire.RevokeRequest{Secret: true}); err != nil {
		t.Fatal(err)
	}
	for _, hold := range []int32{0, wire.WholeSnapshot} { // an older edgectl, and this one
		got, err := n.serve.Native().Snapshot(within(t), wire.SnapshotRequest{Log: wire.MetadataLog, HoldMs: hold})
		err = errors.Join(err, metadata.New(record.KnownFeatures).Restore(got.Part))
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(got.Part, n.view.Picture().Revocations().Secret) {
			t.Errorf("the snapshot for HoldMs %d has the secret", hold)
		}
	}
}

func TestCredentials_aWitnessOnlyVotes(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		f := startFenced(t, "a")
		a := f.nodes[0]
		w := startNodeWith(t, t.TempDir(), func(c *Config, o *Options) { f.settings(t, "w")(c, o); c.Role = "witness" }, 0, a.Addrs().Gossip)
		await(t, "the witness", func() bool { return w.view.CaughtUp() && a.view.Picture().IsWitness(w.view.Self()) })
		forbidden := func(what string, err error) {
			t.Helper()
			if !errors.Is(err, record.ErrForbidden) {
				t.Errorf("%s: %v", what, err)
			}
		}
		files := secure.Files{Cert: filepath.Join(f.dir, "w.crt"), Key: filepath.Join(f.dir, "w.key"), CA: filepath.Join(f.dir, "ca.crt")}
		cl := native(t, client.Config{Nodes: []string{a.Addrs().Native}, Dial: overTLS(t, files)})
		if _, err := cl.Admin().Status(within(t)); err != nil {
			t.Errorf("the status: %v", err)
		}
		_, err := cl.Admin().Users(within(t))
		forbidden("the users", err)
		root := native(t, client.Config{Nodes: []string{w.Addrs().Native}, Dial: func(context.Context, string) (net.Conn, error) {
			here, there := net.Pipe()
			go w.serveLocal(there)
			return here, wire.DialLocal(here, "")
		}})
		_, err = root.Admin().Users(within(t))
		forbidden("the users, by its socket", err)
		if _, err := w.describeNode(within(t), a.view.Self()); err != nil {
			t.Errorf("a call of the doctor: %v", err)
		}
		const callTransfer = rpc.Call[serve.Transfer, serve.Transferred](rpc.Transfer)
		_, err = callTransfer.Send(within(t), w.peers, a.view.Self(), serve.Transfer{})
		forbidden("a transfer", err)
		_, err = unread.CallLosses.Send(within(t), w.peers, a.view.Self(), true)
		forbidden("clearing the losses", err)

		full, renamed := w.info(), w.info()
		full.Witness, renamed.Name = false, "other"
		for _, info := range []metadata.NodeInfo{full, renamed} {
			_, _, err = callJoin.SendAddr(within(t), w.peers, a.Addrs().Native, info)
			forbidden("joining as another", err)
			_, err = w.proposer.Propose(within(t), &metadata.RegisterNode{NodeInfo: info})
			forbidden("registering as another", err)
		}
		if err := addUser(t, a, "ann", "secret"); err != nil {
			t.Fatal(err)
		}
		await(t, "the user", w.ports.trust.Closed)
		forbidden("a new user", addUser(t, w, "bob", "secret"))
		nc, err := a.ports.trust.DialNode(within(t), w.Addrs().Native)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = nc.Close() }()
		if a.ports.auth.Allows(a.ports.trust.Caller(nc).Who, rights.Read, rights.Resource{Kind: rights.Topic, Name: "t"}) {
			t.Error("it may read")
		}
		if _, err := a.witnesses.Screen(nc, a.identity()); !errors.Is(err, peer.ErrUnproven) {
			t.Errorf("its certificate with the identity of a full node: %v", err)
		}
		a.peers.Broadcast(record.LiveMessages, func() []byte { t.Error("it gets live messages"); return nil })
		a.ports.trust.ForNodes(func(net.Conn) { t.Error("it may relay") })(nc)
	})
}

// Each change of a password needs the node that has just reloaded, and a majority.
func TestCredentials_certificatesReplaceTheSecretOfARunningCluster(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		files, _ := fleetKeys(t)
		nodes := startClusterWith(t, 3, withUsers(writeSecret(t, "s")))
		if err := addUser(t, nodes[0], "ann", "secret"); err != nil {
			t.Fatal(err)
		}
		awaitMetadata(t, nodes)
		old, err := nodes[1].ports.trust.DialNode(within(t), nodes[0].Addrs().Native)
		if err != nil || !nodes[1].ports.trust.IsProven(old) {
			t.Fatalf("the secret does not count: %v", err)
		}
		defer func() { _ = old.Close() }()
		for _, require := range []string{config.RequireNone, config.RequireTLS} {
			for _, n := range nodes {
				cfg := n.Config()
				cfg.TLSCert, cfg.TLSKey, cfg.TLSCA, cfg.TLSRequire = files.Cert, files.Key, files.CA, require
				if err := n.Reload(cfg, cfg.Validate()); err != nil {
					t.Fatal(err)
				}
				await(t, "a change", func() bool {
					req := wire.PutUserRequest{Name: "ann", Admin: wire.AdminAsItIs, Keys: userKeys(t, "another")}
					return n.Broker().PutUser(within(t), req) == nil
				})
			}
			await(t, "the end of the secret's connection", func() bool { return old.SetDeadline(time.Time{}) != nil })
		}
	})
}

func TestCredentials_reloadDuringAPlainHandshakeStillEncryptsTheLink(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		files, _ := fleetKeys(t)
		var slow atomic.Bool
		nodes := startClusterWith(t, 2, func(_ *Config, o *Options) {
			dial := o.Dial
			o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				if slow.Load() && !progress.Sleep(ctx, 100*time.Millisecond) {
					return nil, ctx.Err()
				}
				return dial(ctx, addr)
			}
		})
		slices.SortFunc(nodes, func(a, b *testNode) int { return cmp.Compare(b.view.Self(), a.view.Self()) }) // the last one dials

		time.Sleep(time.Minute) // a link that was stable is dialled again at once
		slow.Store(true)
		for _, n := range nodes {
			cfg := n.Config()
			cfg.TLSCert, cfg.TLSKey, cfg.TLSCA, cfg.TLSRequire = files.Cert, files.Key, files.CA, config.RequireNone
			noErrors(t, n.Reload(cfg, cfg.Validate()))
			time.Sleep(50 * time.Millisecond)
		}
		await(t, "an encrypted link", func() bool {
			_, ok := nodes[1].peers.Conn(nodes[0].view.Self()).(*secure.Conn)
			return ok
		})
	})
}
