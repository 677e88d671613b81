package board

import (
	"fmt"
	"testing"
)

func TestIsSystemContainer_isTrueForLXCAndNotForWSL(t *testing.T) {
	for kind, want := range map[string]bool{"lxc\n": true, "systemd-nspawn\n": true, "wsl\n": false, "": false} {
		if isSystemContainer(kind) != want {
			t.Errorf("%q counts as a container: %v", kind, !want)
		}
	}
}

func TestGatewaysIn_readsTheKernelsTable(t *testing.T) {
	const table = "Iface\tDestination\tGateway \tFlags\n" +
		"eth0\t00000000\t010011AC\t0003\n" +
		"eth0\t000011AC\t00000000\t0001\n"
	if got := fmt.Sprint(gatewaysIn(table)); got != "[172.17.0.1]" {
		t.Error(got)
	}
}
