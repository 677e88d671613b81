package lock

import (
	"strings"
	"testing"
)

func nodeOpenTo(entries ...string) Node {
	n := nodeWith(1, Needs{})
	n.OpenTo = entries
	n.PublicAddress = "2001:db8::5"
	return n
}

func closedNode() Node {
	n := nodeWith(1, Needs{Password: true})
	for i, p := range n.Ports {
		n.Ports[i].NodesOnly = p.Password
	}
	return n
}

func TestReport_aClosedSiteHasNoWarningAndNamesTheRemedy(t *testing.T) {
	r := Cluster{Nodes: []Node{closedNode()}}.Report()
	if len(r.Warnings) > 0 || r.Closed == nil || !strings.Contains(r.Closed.Do, "sudo edgectl user add NAME") {
		t.Errorf("%+v, %+v", r.Warnings, r.Closed)
	}
}

func TestOpen_namesTheInternetOnlyIfOpenToIncludesIt(t *testing.T) {
	for entry, want := range map[string]bool{"lan": false, "all": true, "::/0": true} {
		got := warned(Cluster{Nodes: []Node{nodeOpenTo(entry)}}, OpenCluster)
		if got == "" || strings.Contains(got, "internet") != want || strings.Contains(got, "first admin") {
			t.Errorf("%s: %q", entry, got)
		}
	}
}

// "all" is a value of open-to, and includes the internet.
func TestReport_callsNoPortOpenToAllThatIsOpenToTheLAN(t *testing.T) {
	rows := Cluster{Nodes: []Node{nodeOpenTo("lan")}}.Report().Rows
	if len(rows) == 0 || rows[0].Requires != "open, no credential" {
		t.Errorf("the rows are %q", rows)
	}
}

func TestReport_warnsOfNodesWhoseOpenToDiffersWhileItHasAnEffect(t *testing.T) {
	c := Cluster{Nodes: []Node{nodeOpenTo("lan"), nodeOpenTo("all")}}
	c.Nodes[1].Name = "pi2"
	if got := warned(c, Weaker); got != "open-to is lan on pi1, and all on pi2" {
		t.Errorf("without users: %q", got)
	}
	c.HasUsers = true
	if got := warned(c, Weaker); got != "" {
		t.Errorf("with users: %q", got)
	}
}

func TestReport_warnsOfAnAnonymousListenerAtAPublicAddressDespiteUsers(t *testing.T) {
	n := nodeOpenTo("none")
	n.Ports = []Port{{Protocol: MQTT, Number: 1884, Anonymous: true, PublicAnonymous: true}}
	got := warned(Cluster{HasUsers: true, Nodes: []Node{n}}, PublicListener)
	if !strings.Contains(got, "port 1884 of pi1") || !strings.Contains(got, "2001:db8::5") {
		t.Error(got)
	}
}

func TestReport_doesNotCallASiteClosedWhileANodeOrAListenerMayBeOpen(t *testing.T) {
	withListener := closedNode()
	withListener.Ports = append(withListener.Ports, Port{Protocol: MQTT, Number: 1884})
	for want, nodes := range map[string][]Node{
		"only the machines of the nodes":              {closedNode()},
		"without a password at pi2":                   {closedNode(), nodeWith(2, Needs{})},
		"without a password at MQTT port 1884 of pi1": {withListener},
		"not known whom pi2 serves":                   {closedNode(), {ID: 2, Name: "pi2", State: Away}},
	} {
		if got := (Cluster{Nodes: nodes}).Report().Closed.What; !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
	if got := warned(Cluster{Nodes: []Node{withListener}}, OpenCluster); !strings.Contains(got, "port 1884 of pi1") {
		t.Errorf("the warning is %q", got)
	}
}

func TestReport_warnsOfAContainersGatewayAndSaysHowToEndTheWarning(t *testing.T) {
	n := nodeOpenTo("lan")
	if got := warned(Cluster{Nodes: []Node{n}}, OpenGateway); got != "" {
		t.Errorf("without a gateway: %q", got)
	}
	n.OpenGateway = "172.17.0.1"
	got := Cluster{Nodes: []Node{n}}.openGateways()
	if len(got) != 1 || !strings.Contains(got[0].Do, "user add") ||
		!strings.Contains(got[0].Do, "172.17.0.1/32 to open-to") {
		t.Errorf("%+v", got)
	}
}

func TestReport_namesTheNodesThatHaveMQTTUsers(t *testing.T) {
	withFile := closedNode()
	withFile.ID, withFile.Name = 2, "pi2"
	for i, p := range withFile.Ports {
		withFile.Ports[i].NodesOnly = p.NodesOnly && p.Protocol != MQTT
	}
	c := Cluster{Nodes: []Node{closedNode(), withFile}}
	if got := c.Report().Closed.What; !strings.HasSuffix(got, "by MQTT on pi2") ||
		!c.RefusesMQTT(1) || c.RefusesMQTT(2) {
		t.Error(got)
	}
}
