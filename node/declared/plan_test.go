package declared

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"edged/node/metadata"

	"edged/internal/rights"
	"edged/node/config/sitefile"
	"edged/node/metadata/certledger"
	"edged/record"
)

// site is the metadata of one node, which takes plans.
type site struct {
	t *testing.T
	p *metadata.Picture
}

func newSite(t *testing.T) *site {
	s := &site{t: t, p: metadata.New(record.KnownFeatures).Picture()}
	s.do(&metadata.InitCluster{Cluster: record.ClusterID{1}, Name: "edge"})
	s.do(&metadata.RegisterNode{NodeInfo: metadata.NodeInfo{
		ID: 1, Instance: record.InstanceID{1}, Name: "pi", Host: "pi", NativeAddr: "pi:7400", BootCounter: 1, Boot: 1,
	}})
	for _, f := range record.Features {
		s.do(&metadata.EnableFeature{Feature: f, Nodes: []record.NodeID{1}})
	}
	return s
}

func (s *site) do(c metadata.Command) {
	s.t.Helper()
	next, err := s.p.Try(c)
	if err != nil {
		s.t.Fatal(err)
	}
	s.p = next
}

var planner = Planner{
	CheckSize: func(context.Context, metadata.Command) error { return nil },
	Revocations: func(_ *metadata.Picture, user string) []metadata.RevokedCertificate {
		return []metadata.RevokedCertificate{{Name: user, Until: math.MaxInt64}}
	},
	PlanCreate: func(
		_ context.Context, _ *metadata.Picture, name string, partitions int32, settings map[string]string,
	) (*metadata.CreateTopic, error) {
		return &metadata.CreateTopic{
			Name: name, ID: record.NewTopicID(), Partitions: partitions, Configs: settings,
			Assignments: slices.Repeat([][]record.NodeID{{1}}, int(partitions)),
		}, nil
	},
	PlanAlter: func(*metadata.Picture, *metadata.Topic, *metadata.AlterTopic) error { return nil },
}

func (s *site) plan(text string) (*plan, error) {
	s.t.Helper()
	path := filepath.Join(s.t.TempDir(), "site.toml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	file, err := sitefile.Read(path)
	if err := errors.Join(err, resolvePasswords(file.Users, s.p.Policy())); err != nil {
		s.t.Fatal(err)
	}
	return planner.plan(s.t.Context(), s.p, file)
}

func (s *site) apply(text string) sitefile.Result {
	s.t.Helper()
	pl, err := s.plan(text)
	if err != nil {
		s.t.Fatal(err)
	}
	s.do(&pl.cmd)
	return pl.Result
}

const (
	ann   = "[user.ann]\npassword = \"a\"\nadmin = true\n"
	plc   = "[user.plc]\npassword = \"p\"\nallow = [\"write plant/#\"]\nwrite-quota = 100\n"
	panel = "[user.panel]\nno-password = true\nallow = [\"read plant/#\"]\n"
)

func TestPlan_changesNothingTheSecondTime(t *testing.T) {
	s := newSite(t)
	const file = "revision = 1\n" + ann + plc + panel + "[topic.frames]\npartitions = 3\nretention.ms = \"1d\"\n"
	if !isBlank(s.p) || !s.apply(file).Changed || isBlank(s.p) {
		t.Fatal("the first file changes nothing, or the site is blank afterwards")
	}
	exported := export(s.p).TOML(func(_, value string) string { return value })
	for _, text := range []string{file, exported} {
		if r := s.apply(text); r.Changed || len(r.Changes) > 0 {
			t.Errorf("%+v, by\n%s", r, text)
		}
	}
}

func TestIsBlank_isFalseForARunningSiteWithoutUsers(t *testing.T) {
	s := newSite(t)
	topic, _ := planner.PlanCreate(t.Context(), s.p, "mqtt", 1, nil)
	s.do(topic)
	if isBlank(s.p) {
		t.Error("the site would be shut")
	}
}

func TestPlan_ofTwoNodesIsAppliedOnce(t *testing.T) {
	s := newSite(t)
	late, err := s.plan("revision = 1\n" + ann)
	s.apply("revision = 1\n" + ann)
	if _, refusal := s.p.Try(&late.cmd); err != nil || !errors.Is(refusal, record.ErrPlanOutdated) {
		t.Errorf("%v, %v", err, refusal)
	}
}

func TestPlan_removesOnlyWhatWasTakenOutOfTheFile(t *testing.T) {
	s := newSite(t)
	s.apply("revision = 1\n" + ann + plc + panel)
	s.do(&metadata.PutUser{User: rights.User{Name: "byhand", Keys: s.p.Policy().User("plc").Keys}})
	s.apply("revision = 2\n" + ann)
	policy := s.p.Policy()
	if policy.User("plc") != nil || policy.User("byhand") == nil || len(policy.Rules)+len(policy.Quotas) > 0 {
		t.Errorf("%+v", policy)
	}
	for name, want := range map[string]bool{"plc": true, "panel": true, "ann": false} {
		if got := s.p.Revocations().Revokes(name, 1, certledger.Sum{}); got != want {
			t.Errorf("the certificates of %s are revoked: %v", name, got)
		}
	}
}

func TestPlan_refusesAFileAsAWhole(t *testing.T) {
	s := newSite(t)
	s.apply("revision = 2\n" + ann + plc)
	var crowd strings.Builder
	for i := range sitefile.MaxNewUsers * 5 / 4 {
		fmt.Fprintf(&crowd, "[user.sensor%d]\npassword-hash = %q\n", i, sitefile.Hash(s.p.Policy().User("plc").Keys))
	}
	for why, text := range map[string]string{
		"has had revision 2": "revision = 1\n" + ann + plc,
		"the last user":      "revision = 3\n",
		"the last admin":     "revision = 3\n" + plc,
		"about 800 users":    "revision = 3\n" + ann + crowd.String(),
	} {
		if _, err := s.plan(text); !errors.Is(err, record.ErrRefused) || !strings.Contains(err.Error(), why) {
			t.Errorf("%s: %v", why, err)
		}
	}
	s.apply("revision = 3\n" + strings.ReplaceAll(ann, "ann", "zoe")) // Another admin may take over.
}

func TestPlan_leavesOutATopicThatWouldKeepLess(t *testing.T) {
	for change, isLeftOut := range map[string]bool{
		`retention.ms = "1d"`: true,
		`retention.ms = "1d"` + "\n" + `accept-loss = ["retention.ms=2d"]`: true,
		`retention.ms = "1d"` + "\n" + `accept-loss = ["retention.ms=1d"]`: false,
		`retention.ms = "30d"`:       false,
		`retention.bytes = "1TB"`:    true,
		`cleanup.policy = "compact"`: true,
	} {
		s := newSite(t)
		s.apply("revision = 1\n" + ann + plc + "[topic.frames]\n")
		r := s.apply("revision = 2\n" + ann + "[topic.frames]\n" + change)
		isUnchanged := len(s.p.Topic("frames").Settings) == 0
		if (len(r.LeftOut) > 0) != isLeftOut || isUnchanged != isLeftOut || s.p.Policy().User("plc") != nil {
			t.Errorf("%s: %+v", change, r)
		}
	}
}

func TestExport_namesWhatAFileCannotDeclare(t *testing.T) {
	s := newSite(t)
	s.do(&metadata.SetRequirement{Requirement: metadata.RequireTLS})
	s.do(&metadata.PutQuota{Quota: rights.Quota{Client: "camera", Write: 5}})
	got := fmt.Sprint(export(s.p).Undeclared)
	if !strings.Contains(got, "require tls") || !strings.Contains(got, "camera") {
		t.Error(got)
	}
}
