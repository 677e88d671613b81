//go:build ruleguard

// Package rules has the patterns that `make lint` refuses in new code. The linter gocritic reads this file.
package rules

import "github.com/quasilyte/go-ruleguard/dsl"

// The head of an if may declare variables. It changes nothing else.
func sideEffectInIf(m dsl.Matcher) {
	m.Match(
		`if $head; $_ { $*_ }`,
		`if $head; $_ { $*_ } else { $*_ }`,
		`if $head; $_ { $*_ } else if $*_ { $*_ }`,
		`if $head; $_ { $*_ } else if $*_ { $*_ } else { $*_ }`,
		`if $head; $_ { $*_ } else if $*_ { $*_ } else if $*_ { $*_ }`,
		`if $head; $_ { $*_ } else if $*_ { $*_ } else if $*_ { $*_ } else { $*_ }`,
	).
		Where(!m["head"].Text.Matches(`^[\w\s,]+:=`)).
		At(m["head"]).
		Report(`the head of an if may only declare; give this step a line of its own`)
}

// A reader should not need to know that && binds more tightly than ||.
func mixedAndOr(m dsl.Matcher) {
	m.Match(`$_ && $_ || $_`, `$_ || $_ && $_`).
		Report(`&& and || are mixed without brackets; name the conditions, or add brackets`)
}
