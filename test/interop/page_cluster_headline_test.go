//go:build linux

package interop

import "testing"

func TestPage_aWorkingSitePointsToARefusedSensor(t *testing.T) {
	b := openBrowser(t, 390, 720, false)
	n := startNodes(t, 1, withMQTT(t)).nodes[0]
	n.asOwner(t, "user add ann --password-file PASSWORD --yes")
	signInAs(t, n, "door", pagePassword).send(rawPacket(0x30, rawText("hall/door"), "1"))
	b.open(bookmark("ann", n.addr.HTTP, "devices"))
	b.shows("#lists", "door")
	signInAs(t, n, "new-sensor", "wrong")
	b.shows("#hint", `"new-sensor"`, "the password is wrong", "Clients says what to do")
	b.shows("#sentence.well", "The node is well")
	b.bothWidths("working-site-refuses")
	signInAs(t, n, "new-sensor", pagePassword)
	b.equals(`document.getElementById("hint").textContent`, "")
}

func TestPage_aNodeThatRestartsInAnOutageDoesNotLookNew(t *testing.T) {
	b := openBrowser(t, 390, 720, false)
	c := startThreeWithAMessage(t)
	for _, n := range c.nodes {
		n.kill()
	}
	n := c.nodes[0]
	n.launch(t)
	eventually(t, "the HTTP port", func() error {
		_, err := n.addr.Get(plainHTTP, "/topics")
		return err
	})
	b.open("http://" + n.addr.HTTP + "/")
	b.shows("#sentence", "n2 and n3 are away")
	b.shows("#devices-note", "has not caught up with a majority")
	b.equals(`/part of a cluster|first message|deadline/.test(document.body.innerText)`, "false")
	b.picture("restarted-in-outage")
}

// startThreeWithAMessage runs three nodes that have stored an MQTT message.
func startThreeWithAMessage(t *testing.T) *cluster {
	const version311, cleanSession, publishAtLeastOnce = 4, 2, 0x32
	c := startNodes(t, 3, withMQTT(t))
	conn := dialRawMQTT(t, c.nodes[0].mqtt)
	conn.send(rawConnect(version311, cleanSession, "", rawText("door")))
	conn.read()
	conn.send(rawPacket(publishAtLeastOnce, rawText("hall/door"), rawUint16(1), "1"))
	conn.read()
	return c
}

func TestPage_countsThePartitionsAlikeInTheHeadlineItsFoldAndTheMap(t *testing.T) {
	b := openBrowser(t, 1000, 900, false)
	c := startThreeWithAMessage(t)
	if _, err := c.adm.CreateTopic(t.Context(), 3, 1, nil, "single"); err != nil {
		t.Fatal(err)
	}
	c.awaitLed("single")
	b.open("http://" + c.nodes[0].addr.HTTP + "/#view=cluster")
	b.shows("#map-rows", "single/2")
	all := b.text("#map-nodes th")
	c.nodes[2].kill()
	b.shows("#sentence", "n3 is away, and 1 of "+all+" cannot")
	b.click("#further")
	b.shows("#more", "1 of "+all+" has no leader", "too few replicas in sync. Do not stop a node.")
}
