//go:build !edged_faults

package backup

// Faults that tests plant on purpose, as in package partition.
const (
	faultNoCut = false // commits go on while a run notes where the logs end
)
