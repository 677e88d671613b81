//go:build linux

package interop

import "testing"

func TestPage_findsTheClientsWithoutTLS(t *testing.T) {
	const version311, cleanSession = 4, 2
	b := openBrowser(t, 390, 720, false)
	n := startNodes(t, 1, withMQTT(t)).nodes[0]
	conn := dialRawMQTT(t, n.mqtt)
	conn.send(rawConnect(version311, cleanSession, "", rawText("door")))
	conn.read()
	b.open("http://" + n.addr.HTTP + "/#view=clients")
	b.fill("#find-client", "TLS")
	b.shows("#h-connected", "0 found")
	b.fill("#find-client", "no TLS")
	b.shows("#h-connected", "1 found")
}
