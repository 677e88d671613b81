//go:build ruleguard

package main

// The linter reads mk/rules/rules.go from within this module, and needs the import of that file here.
import _ "github.com/quasilyte/go-ruleguard/dsl"
