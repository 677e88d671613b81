//go:build edged_faults

package resync

import "fmt"

var faultTrustOldDisk bool

// PlantFault switches one fault on or off. It exists only under the build tag edged_faults.
func PlantFault(name string, on bool) error {
	if name != "trust-old-disk" {
		return fmt.Errorf("no fault named %q", name)
	}
	faultTrustOldDisk = on
	return nil
}
