//go:build linux

package interop

import (
	"fmt"
	"os"
	"testing"
	"time"
)

// Each view fits a phone and a desktop, light and dark. With PICTURES, the test leaves a picture of each.
func TestPage_eachTab(t *testing.T) {
	light, dark := openBrowser(t, 390, 844, false), openBrowser(t, 390, 844, true)
	c := startNodes(t, 3, withMQTT(t))
	if _, err := c.adm.CreateTopic(t.Context(), 3, 3, nil, "mqtt"); err != nil {
		t.Fatal(err)
	}
	if err := c.cl.ProduceSync(t.Context(), sampleSite(time.Now())...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	const version311, cleanSession = 4, 2
	conn := dialRawMQTT(t, c.nodes[0].mqtt)
	conn.send(rawConnect(version311, cleanSession, "", rawText("zigbee2mqtt")))
	conn.read()

	views := []struct{ name, address, selector, text string }{
		{"devices", "view=devices", "#lists", "cold store"},
		{"device", "topic=mqtt&key=zigbee2mqtt/cold+store", "figure", "readings"},
		{"values", "view=values", "#tree", "hall/temperature"},
		{"topics", "view=topics", "#topics", "mqtt"},
		{"topic", "view=topic&topic=mqtt", "#records", "temperature"},
		{"clients", "view=clients", "#connected", "zigbee2mqtt"},
		{"cluster", "view=cluster", "#lanes", "mqtt/0"},
	}
	for scheme, b := range map[string]*browser{"light": light, "dark": dark} {
		for _, view := range views {
			b.open("http://" + c.nodes[0].addr.HTTP + "/#" + view.address)
			b.shows(view.selector, view.text)
			if view.name == "devices" && os.Getenv("PICTURES") != "" {
				b.equals(countOf(`#lists path[d^="M"]`), "3") // The curves arrive after their cards.
			}
			for _, width := range []int{390, 1280} {
				b.resize(width, 1400)
				b.fitsAndPicture(fmt.Sprint("tab-", view.name, "-", width, "-", scheme))
			}
		}
	}
}
