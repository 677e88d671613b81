//go:build edged_faults

package backup

import "fmt"

var faultNoCut bool

// PlantFault switches one fault on or off. It exists only under the build tag edged_faults.
func PlantFault(name string, on bool) error {
	f := map[string]*bool{"no-cut": &faultNoCut}[name]
	if f == nil {
		return fmt.Errorf("no fault named %q", name)
	}
	*f = on
	return nil
}
