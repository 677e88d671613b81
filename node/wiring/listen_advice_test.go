package wiring

import (
	"net"
	"strings"
	"testing"
)

func TestAdviceForUnbound_namesAnInterfaceThatTheSettingDoesNotTake(t *testing.T) {
	all, err := net.Interfaces()
	if err != nil || len(all) == 0 {
		t.Skipf("this machine shows no interface: %v", err)
	}
	onInterface := net.JoinHostPort(all[0].Name, "1883")
	for _, c := range []struct{ setting, addr, want string }{
		{"mqtt-addr", onInterface, "is an interface, which only mqtt-listener takes"},
		{"mqtt-listener", onInterface, "bring that network up"},
		{"mqtt-addr", "192.0.2.7:1883", "bring that network up"},
	} {
		if got := adviceForUnbound(c.setting, c.addr); !strings.Contains(got, c.want) {
			t.Errorf("%s = %q gets the advice %q, want %q", c.setting, c.addr, got, c.want)
		}
	}
}
