package rights

import (
	"slices"
	"strings"
	"testing"
)

var (
	ann   = Who{Name: "ann", By: Password, Key: bob.Key} // an admin
	aNode = Who{By: Node}
)

func allowBob(op Operation, kind Kind, name string) Rule {
	return Rule{User: "bob", Operation: op, Kind: kind, Name: name}
}

func denyBob(op Operation, kind Kind, name string) Rule {
	return Rule{User: "bob", Deny: true, Operation: op, Kind: kind, Name: name}
}

func TestMay_aRuleOnATopicGivesExactlyTheseRights(t *testing.T) {
	sees := []Operation{Describe, DescribeConfigs}
	for given, also := range map[Operation][]Operation{
		Read: sees, Write: sees, Delete: sees, Alter: sees, Describe: sees, AlterConfigs: {DescribeConfigs}, Create: nil, DescribeConfigs: nil,
	} {
		p := policy(allowBob(given, Topic, "t"))
		for op := range operations {
			for on, want := range map[Resource]bool{
				{Topic, "t"}:       op == given || slices.Contains(also, op),
				{Topic, "other"}:   false,
				{Message, "t"}:     false,
				{Group, "t"}:       given == Read && (op == Read || op == Describe),
				{Transaction, "t"}: given == Write && (op == Write || op == Describe),
				TheCluster:         given == Write && op == IdempotentWrite,
			} {
				if got := p.May(bob, op, on); got != want {
					t.Errorf("who may %v the topic may %v %v: %v", given, op, on, got)
				}
			}
		}
	}
	if policy(denyBob(Read, Topic, "t"), allowBob(Read, Message, "t")).May(bob, Read, Resource{Group, "g"}) {
		t.Error("a user who reads no topic may use a group")
	}
}

func TestMay_admitsOnlyNodesWhileTheUsersAreUnknown(t *testing.T) {
	p := &Policy{Unknown: true}
	for _, who := range []Who{aNode, {}, ann, {By: File}, {By: Certificate}, {By: Anonymous}} {
		if want := who == aNode; p.Knows(who) != want || p.May(who, Read, Resource{Message, "a"}) != want {
			t.Errorf("%+v: want %v", who, want)
		}
	}
}

func TestMay_wildcardsOnlyDescribeOwnState(t *testing.T) {
	p := policy(allowBob(All, Topic, "*"), allowBob(All, Group, "*"))
	for on, want := range map[Resource][2]bool{
		{Topic, mqttTopic}: {false, false}, {Topic, queueTopic}: {true, false}, {Topic, groupsTopic}: {true, false},
		{Topic, setAsideTopic}: {true, false}, {Group, upstreamGroup}: {true, false},
		{Group, mqttTopic}: {true, true}, {Topic, upstreamGroup}: {true, true},
	} {
		if got := [2]bool{p.May(bob, Describe, on), p.May(bob, Read, on)}; got != want {
			t.Errorf("describe and read %v: %v", on, got)
		}
		if IsGroupsTopic(on.Name) != (on.Name == groupsTopic) {
			t.Errorf("IsGroupsTopic is wrong for %s", on.Name)
		}
	}
}

func TestMayUseUpstream_opensItsGroupAndNoOwnTopic(t *testing.T) {
	for op, want := range map[Operation]bool{Alter: true, AlterConfigs: true, Create: false, Describe: false} {
		p := policy(allowBob(op, Cluster, ClusterName))
		if p.MayUseUpstream(bob) != want || p.IsTrustedWith(bob, Read, upstreamGroup) != want || p.May(bob, Read, Resource{Topic, mqttTopic}) {
			t.Errorf("who may %v the cluster: want %v", op, want)
		}
	}
}

func TestIsTrusted_needsARuleWithTheName(t *testing.T) {
	for kind, trusted := range map[Kind]func(*Policy, Who, Operation, string) bool{
		Group: (*Policy).IsTrustedWith, Transaction: (*Policy).IsTrustedWithTransaction,
	} {
		isOpen := trusted(&Policy{}, Who{From: Here}, Write, "x")
		if !isOpen || !trusted(policy(), ann, Write, "x") || !trusted(policy(), aNode, Write, "x") {
			t.Errorf("%v: an open cluster, an admin or a node needs a rule", kind)
		}
		for r, want := range map[Rule]bool{
			allowBob(All, kind, "x"): true, allowBob(All, kind, "y"): false, allowBob(All, kind, "*"): false,
			allowBob(Describe, kind, "x"): false, allowBob(All, Topic, "x"): false, denyBob(All, kind, "x"): false,
			{User: "bob", Operation: All, Kind: kind, Prefix: true}: false,
		} {
			if got := trusted(policy(r), bob, Write, "x"); got != want {
				t.Errorf("%v, %+v: %v", kind, r, got)
			}
		}
	}
}

func TestKeyCheck_hidesWhatAnMQTTRuleDeniesToRead(t *testing.T) {
	for r, hides := range map[Rule]bool{
		denyBob(Read, Message, "a/#"): true, denyBob(All, Message, "a"): true,
		denyBob(Write, Message, "a"): false, denyBob(Read, Topic, "a"): false, allowBob(Read, Message, "a"): false,
	} {
		shown := policy(r, denyBob(Read, Message, "other")).KeyCheck(bob)
		if shown([]byte("a")) == hides || !shown([]byte("b")) || (policy(r).KeyCheck(bob) != nil) != hides {
			t.Errorf("%+v: want hidden %v", r, hides)
		}
	}
	p := policy(Rule{User: Everybody, Deny: true, Operation: All, Kind: Message, Name: "#"})
	withoutUsers := &Policy{Rules: p.Rules}
	if p.KeyCheck(ann) != nil || p.KeyCheck(aNode) != nil || withoutUsers.KeyCheck(Who{From: Here}) != nil {
		t.Error("keys are hidden from an admin, from a node or in an open cluster")
	}
}

func TestMayReadSome(t *testing.T) {
	p := policy(allowBob(Read, Message, "+/temp"), allowBob(Read, Message, "$SYS/up"), allowBob(Write, Message, "a/cmd"), allowBob(Read, Topic, "t"),
		denyBob(Read, Message, "secret/#"), denyBob(Read, Message, "x/y/z"), denyBob(Write, Message, "a/#"))
	for filter, want := range map[string]bool{
		"#": true, "a/+": true, "$SYS/#": true, "a/cmd": false, "t": false, "secret/+": false, "x/y/+": false, "$SYS/temp": false, "+/up": false,
	} {
		if got := p.MayReadSome(bob, filter); got != want {
			t.Errorf("%s: %v", filter, got)
		}
	}
	if p.MayReadSome(Who{Name: "bob", By: Password}, "#") {
		t.Error("an old password still reads")
	}
	if file := (Who{Name: "bob", By: File}); !p.MayReadSome(file, "t") || p.MayReadSome(file, "secret/+") {
		t.Error("a user of mqtt-users must read all but what is denied")
	}
}

func TestMay_aMissingNameMatchesNoPlaceholder(t *testing.T) {
	p := policy(Rule{User: Everybody, Operation: Read, Kind: Message, Name: "u/%u"}, Rule{User: Everybody, Operation: Read, Kind: Message, Name: "c/%c"})
	for _, who := range []Who{{By: Certificate, Name: "x"}, {By: Certificate, Client: "x"}} {
		for prefix, name := range map[string]string{"u/": who.Name, "c/": who.Client} {
			if got := p.May(who, Read, Resource{Message, prefix + name}); got != (name != "") {
				t.Errorf("%+v reads %s: %v", who, prefix+name, got)
			}
		}
	}
}

func TestHasAnonymousRules(t *testing.T) {
	for p, want := range map[*Policy]bool{nil: false, policy(Rule{User: Everybody}): false, policy(Rule{User: AnonymousUser}): true} {
		if p.HasAnonymousRules() != want {
			t.Errorf("%+v: want %v", p, want)
		}
	}
}

func TestAllowsSomething_countsOnlyTheAllowRulesOfTheClientsListener(t *testing.T) {
	inSet := Rule{User: AnonymousUser, Kind: Message, Operation: Write, Name: "#lan/s/#"}
	denial := Rule{User: AnonymousUser, Kind: Message, Operation: Write, Name: "s/#", Deny: true}
	for _, c := range []struct {
		rule           Rule
		ruleSet, alias string
		want           bool
	}{{inSet, "lan", "", true}, {inSet, "", "", false}, {inSet, "lan", "plc", false}, {denial, "", "", false}} {
		who := Who{By: Anonymous, RuleSet: c.ruleSet, Alias: c.alias}
		if got := policy(c.rule).AllowsSomething(who); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestQuotaFor_takesTheMostSpecific(t *testing.T) {
	quotas := []Quota{{User: "bob"}, {Client: "c7"}, {User: Everybody}, {Client: Everybody}}
	for i, want := range quotas {
		p := &Policy{Quotas: slices.SortedFunc(slices.Values(quotas[i:]), CompareQuotas)}
		if got := p.QuotaFor("bob", "c7"); got == nil || *got != want {
			t.Errorf("%+v, want %+v", got, want)
		}
	}
	for _, p := range []*Policy{nil, {Quotas: quotas[:1]}} {
		if got := p.QuotaFor("eve", ""); got != nil {
			t.Errorf("eve has the quota %+v", got)
		}
	}
}

func TestCheckName(t *testing.T) {
	longest := strings.Repeat("x", maxName)
	for name, want := range map[string]bool{longest: true, longest + "x": false, "": false, Everybody: false, "a\n": false, "\xff": false} {
		if err := CheckName(name); (err == nil) != want {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestKey_Check(t *testing.T) {
	b := make([]byte, 65)
	for want, all := range map[bool][]Key{
		true: {{SHA256, 1, b[:1], b[:32], b[:32]}, {SHA512, 1 << 20, b[:64], b[:64], b[:64]}},
		false: {
			{0, 1, b[:1], nil, nil}, {SHA256, 1, b[:1], nil, b[:32]}, {SHA256, 1, b[:1], b[:32], nil}, {SHA256, 1, nil, b[:32], b[:32]},
			{SHA256, 1, b, b[:32], b[:32]}, {SHA256, 0, b[:1], b[:32], b[:32]}, {SHA256, 1<<20 + 1, b[:1], b[:32], b[:32]},
		},
	} {
		for _, k := range all {
			if err := k.Check(); (err == nil) != want {
				t.Errorf("%+v: %v", k, err)
			}
		}
	}
}

func TestKnows_aPasswordEndsWhenItIsChanged(t *testing.T) {
	p := policy()
	if who := p.Bind(bob); !p.Knows(who) {
		t.Errorf("%+v is not known", who)
	}
	p.User("bob").Keys = []Key{{Stored: []byte("another password")}}
	if p.Knows(bob) {
		t.Error("the old password still holds")
	}
}

func TestParseOperation_readsWhatStringWrites(t *testing.T) {
	for op := range operations {
		if got, ok := ParseOperation(op.String()); !ok || got != op {
			t.Errorf("%v is read as %v", op, got)
		}
	}
}
