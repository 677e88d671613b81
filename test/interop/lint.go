//go:build ruleguard

package interop

// The linter reads internal/dev/rules from within this module, and needs the import of that package here.
import _ "github.com/quasilyte/go-ruleguard/dsl"
