package wiring

import (
	"errors"
	"strings"
	"testing"
	"time"

	"edged/internal/finding"
	"edged/node/config"
	"edged/node/metadata"
	"edged/test/kit/testrun"
	"edged/transport/wire"
)

func TestStolen_aNodeThatReturnsStopsAndTheClusterSaysSo(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	for _, hasSecret := range []bool{true, false} {
		name := map[bool]string{true: "with a new secret", false: "with certificates alone"}[hasSecret]
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFenced(t)
			names := []string{"pi1", "pi2", "pi3"}
			nodes := startClusterWith(t, len(names), func(c *Config, o *Options) {
				f.settings(t, names[0])(c, o)
				names = names[1:]
				if !hasSecret {
					c.ClusterSecretFile = ""
					c.TLSRequire = config.RequireTLS
				}
			})
			stolen := nodes[2]
			id := stolen.view.Self()
			stolen.stop()
			await(t, "it is away", func() bool { return len(nodes[0].view.Up()) == 2 })
			broker := nodes[0].Broker()
			_, revoked := broker.Revoke(within(t), wire.RevokeRequest{Node: id, Until: time.Now().Add(time.Second)})
			_, removed := broker.RemoveNode(within(t), wire.RemoveNodeRequest{Node: id, Stolen: true})
			_, changed := broker.Revoke(within(t), wire.RevokeRequest{Secret: hasSecret})
			if err := errors.Join(revoked, removed, changed); err != nil {
				t.Fatal(err)
			}

			back := startNodeWith(t, stolen.cfg.DataDir, func(c *Config, _ *Options) { *c = stolen.cfg }, 0)
			err := back.ended(t)
			if !errors.Is(err, metadata.ErrNodeBanned) ||
				!strings.Contains(err.Error(), `node "pi3" was permanently removed`) {
				t.Errorf("it ends with: %v", err)
			}
			var found findingList
			nodes[0].addPeerFindings(&found)
			nodes[1].addPeerFindings(&found)
			lines := finding.Lines(found.all)
			if !strings.Contains(strings.Join(lines, "\n"), `a removed node that calls itself "pi3"`) {
				t.Errorf("the cluster says: %q", lines)
			}
			for _, line := range lines { // The node may have gossiped before it stopped.
				if strings.Contains(line, "secret") && !strings.Contains(line, "a removed node must stay out") {
					t.Errorf("the cluster advises: %s", line)
				}
			}
		})
	}
}
