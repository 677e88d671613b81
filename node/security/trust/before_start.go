package trust

import (
	"net/netip"

	"edged/node/board"
	"edged/node/config"
)

// This file answers for a node that has not started yet, and whose cluster has no users.

// AdmitsOnlyOwnMachine reports whether settings leave nodes on other machines no way in: they have no cluster secret
// and no node certificate, and open nothing.
func AdmitsOnlyOwnMachine(cfg config.Config) bool {
	tr := &Trust{Config: Config{Settings: func() *config.Config { return &cfg }}}
	tr.machine.inContainer = board.InAnyContainer()
	return cfg.ClusterSecretFile == "" && cfg.TLSCert == "" && !tr.IsOpenToOthers()
}

// IsOwnMachine reports whether a node at an address counts as one on this machine.
func IsOwnMachine(addr netip.Addr) bool {
	here := machine{inContainer: board.InAnyContainer()}
	return here.isSelf(addr)
}
