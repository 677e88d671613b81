package wiring

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"edged/internal/finding"
	"edged/node/config"
)

// setByFlag gives a config a setting as its owner does. A program cannot set a setting to its default.
func setByFlag(t *testing.T, c *Config, name, value string) {
	loaded, err := config.Load(config.Inputs{Flags: map[string][]string{name: {value}}})
	noErrors(t, err)
	from, to := reflect.ValueOf(c).Elem(), reflect.ValueOf(&loaded).Elem()
	for _, field := range reflect.VisibleFields(from.Type()) {
		if field.IsExported() && field.Tag.Get("toml") != name {
			to.FieldByIndex(field.Index).Set(from.FieldByIndex(field.Index))
		}
	}
	*c = loaded
}

func TestTLSRequire_withoutACertificateServesOnlyTheOwnMachine(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startClosed(t, func(c *Config) {
			c.OpenTo = []string{config.OpenToAll}
			c.MQTTListeners = []string{"127.0.0.1:0 anonymous=yes tls=off"}
			setByFlag(t, c, "tls-require", config.RequireTLS)
		})
		wantWaysIn(t, n, ownMachine, everyWayIn)
		other := machineAt{t: t, addr: lanMachine}
		for way, err := range map[string]error{
			"native": errorOf(other.admin(n).Metadata(within(t), nil)), "Kafka": other.kafka(n),
			"HTTP": other.get(n, "/topics"), "metrics": other.get(n, "/metrics"),
			"MQTT": other.mqtt(n, 0, visitor{}), "a listener without TLS": other.mqtt(n, 1, visitor{}),
		} {
			if err == nil {
				t.Errorf("another machine gets in by %s", way)
			}
		}
		noErrors(t, other.get(n, "/livez"), other.get(n, "/readyz"))
		for _, p := range n.clientPorts() { // The hints of edgectl user add follow these.
			if p.TLS || !p.Loopback {
				t.Errorf("a port is described as %+v", p)
			}
		}
		const why = "serves only its own machine"
		if said := fmt.Sprint(other.get(n, "/")); !strings.Contains(said, why) || strings.Contains(said, "https") {
			t.Errorf("the page says: %s", said)
		}
		saysWhy := false
		for _, f := range n.findings() {
			saysWhy = saysWhy || (f.Code == finding.NoEffect && strings.Contains(f.What, why))
		}
		if !saysWhy {
			t.Errorf("the findings: %v", n.findings())
		}

		noErrors(t, addUser(t, n, "ann", "secret"))
		ann := visitor{user: "ann", password: "secret"}
		if other.mqtt(n, 0, ann) == nil {
			t.Error("a password has crossed the network without TLS")
		}
		reloadWith(t, n, func(c *Config) { c.TLSRequire = config.RequireNone })
		noErrors(t, other.mqtt(n, 0, ann))
	})
}

func TestTLSRequire_itsDefaultAndLeftoversOfOtherSettingsCloseNothing(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startClosed(t, func(c *Config) {
			c.OpenTo = []string{config.OpenToLAN}
			c.TLSNodeNames = []string{"pi1"}
			setByFlag(t, c, "tls-min-version", "1.3")
		})
		wantWaysIn(t, n, lanMachine, everyWayIn)
	})
}
