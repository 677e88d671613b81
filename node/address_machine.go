package node

import (
	"context"

	"edged/internal/base/nearest"
	"edged/internal/cluster/routes"
)

// listMachineAddresses answers nearest.Machine.
func listMachineAddresses(context.Context, struct{}) ([]nearest.Address, error) {
	return routes.MachineAddresses()
}
