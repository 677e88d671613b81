//go:build linux

package interop

import (
	"fmt"
	"os/exec"
	"testing"
)

// signInAs connects a sensor as the user ann, and waits for the node's answer.
func signInAs(t *testing.T, n *node, id, password string) rawMQTT {
	const version311, cleanWithPassword = 4, 0xc2
	conn := dialRawMQTT(t, n.mqtt)
	conn.send(rawConnect(version311, cleanWithPassword, "", rawText(id), rawText("ann"), rawText(password)))
	conn.read()
	return conn
}

// failTogether gives a wrong password under each id. The node pauses before each answer, so all ask at once.
func failTogether(t *testing.T, n *node, ids ...string) {
	const version311, cleanWithPassword = 4, 0xc2
	var conns []rawMQTT
	for _, id := range ids {
		conn := dialRawMQTT(t, n.mqtt)
		conn.send(rawConnect(version311, cleanWithPassword, "", rawText(id), rawText("ann"), rawText("wrong")))
		conns = append(conns, conn)
	}
	for _, conn := range conns {
		conn.read()
	}
}

func TestPage_countsAndFindsEachSensorBehindOneAddress(t *testing.T) {
	b := openBrowser(t, 390, 720, false)
	n := startNodes(t, 1, withMQTT(t)).nodes[0]
	n.asOwner(t, "user add ann --password-file PASSWORD --yes")
	var ids []string
	for i := range 10 {
		ids = append(ids, fmt.Sprintf("sensor-in-room-%02d", i))
	}
	failTogether(t, n, ids...)
	b.open(bookmark("ann", n.addr.HTTP, "clients"))
	b.shows("#refusal-list", append(ids, "once each")...)
	failTogether(t, n, ids...)
	b.shows("#all-refusals", "Show all 10")
	b.fill("#find-client", "room-00")
	b.shows("#refusal-list", "sensor-in-room-002 times")
	b.equals(countOf("#refusal-list li"), "1")
}

func TestPage_keepsTheWrongPasswordOfAKafkaClientThatGivesUp(t *testing.T) {
	kcat, err := exec.LookPath("kcat")
	if err != nil {
		t.Skip("NOT RUN: kcat is not installed")
	}
	b := openBrowser(t, 390, 720, false)
	n := startNodes(t, 1, func(int, *node) {}).nodes[0]
	n.asOwner(t, "user add ann --password-file PASSWORD --yes")
	list := func(password string) error {
		return run("", kcat, "-L", "-m", "5", "-b", n.addr.Kafka, "-X", "security.protocol=SASL_PLAINTEXT",
			"-X", "sasl.mechanism=SCRAM-SHA-512", "-X", "sasl.username=ann", "-X", "sasl.password="+password,
			"-X", "client.id=till-7")
	}
	if list("wrong") == nil {
		t.Fatal("kcat has signed in")
	}
	b.open(bookmark("ann", n.addr.HTTP, "clients&search=till-7"))
	b.shows("#refusal-list .bad", "the password is wrong")
	b.shows("#refusal-list", "till-7", "user ann")
	eventually(t, "the sign-in", func() error { return list(pagePassword) })
	b.shows("#refusal-list", "Has signed in since")
}
