package admission

import (
	"testing"
	"testing/synctest"
	"time"

	"edged/node/cluster"
	"edged/node/cluster/known"
	"edged/node/config"
	"edged/node/security/trust"
	"edged/record"
	"edged/storage"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// newGate returns the Gate of a node with a cluster secret, whose cluster may therefore have users.
func newGate(t *testing.T) *Gate {
	t.Helper()
	identity, err := storage.OpenIdentity("data", vfs.NewMem(), record.KnownFeatures)
	if err != nil {
		t.Fatal(err)
	}
	return New(t.Context(), Config{
		View: cluster.NewView(1, 1, nil, record.KnownFeatures), Identity: identity, Trust: new(trust.Trust),
		Started:    time.Now(),
		Settings:   func() *config.Config { return &config.Config{ClusterSecretFile: "secret"} },
		Member:     func() error { return record.ErrNotReady },
		AwaitsSite: func() error { return nil },
	})
}

func TestGate_admitsNoClientWhileSomethingIsMissing(t *testing.T) {
	g := newGate(t)
	if g.Admit(g.Missing()) || !g.Policy().Unknown || g.WhyUnknown() == nil {
		t.Error("a node without a cluster admits clients")
	}
	if !g.Admit(known.Nothing) || g.Policy().Unknown || g.WhyUnknown() != nil {
		t.Error("a node that knows everything holds clients back")
	}
}

func TestGate_staysShutUntilTheExpectedAdminExists(t *testing.T) {
	g := newGate(t)
	g.cfg.ExpectsAdmin = true
	if g.Admit(known.Nothing) || g.Knows() {
		t.Error("clients are admitted before the first user")
	}
}

func TestAwaitStart_endsAtTheAgeOfStartWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(t)
		time.Sleep(time.Second)
		g.AwaitStart(t.Context())
		if age := time.Since(g.cfg.Started); age != StartWait {
			t.Errorf("the wait has ended at the age of %v", age)
		}
	})
}

func TestStop_endsTheWaitAndAdmitsNoClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(t)
		time.AfterFunc(time.Second, g.Stop)
		g.AwaitStart(t.Context())
		if age := time.Since(g.cfg.Started); age != time.Second || g.Knows() {
			t.Errorf("the wait has ended after %v, and the node knows: %t", age, g.Knows())
		}
	})
}
