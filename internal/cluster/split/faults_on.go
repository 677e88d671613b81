//go:build edged_faults

package split

import "fmt"

var faultForgetRemoval bool

// PlantFault switches one fault on or off. It exists only under the build tag edged_faults.
func PlantFault(name string, on bool) error {
	if name != "forget-removal" {
		return fmt.Errorf("no fault named %q", name)
	}
	faultForgetRemoval = on
	return nil
}
