package users

import (
	"errors"
	"testing"

	"edged/internal/dev/leak"
	"edged/metadata"
	"edged/node/cluster"
	"edged/record"
	"edged/rights"
)

func TestMain(m *testing.M) { leak.Main(m) }

func TestChangeRules_thatAnOlderNodeMisreadsWaitForTheUpgrade(t *testing.T) {
	reg := New(Config{View: cluster.NewView(1, 1, nil), RequireFeature: func(f record.Feature) error {
		if f == record.MQTTRuleSets {
			return record.ErrRefused
		}
		return nil
	}})
	for _, r := range []rights.Rule{{Name: "#lan/a"}, {Name: "a/%c", Prefix: true, Deny: true}} {
		r.User, r.Kind, r.Operation = "ann", rights.Message, rights.Read
		if err := reg.Change(t.Context(), &metadata.ChangeRules{Add: []rights.Rule{r}}); !errors.Is(err, record.ErrRefused) {
			t.Errorf("%+v: %v", r, err)
		}
	}
}
