package config

import (
	"os"

	"edged/internal/text/units"
	"edged/node/board"
)

// Budget returns the memory that the process may take: MemoryLimit, else $GOMEMLIMIT, else a part of what the
// control group of the process or the machine has.
func (c Config) Budget() board.Budget {
	if n, err := units.Bytes(c.MemoryLimit); err == nil && n > 0 {
		return board.Budget{Bytes: n, Source: "memory-limit (" + c.Source("memory-limit") + ")"}.Within("/")
	}
	if n, err := units.Bytes(os.Getenv("GOMEMLIMIT")); err == nil && n > 0 {
		return board.Budget{Bytes: max(n, board.LeastMemory), Source: "$GOMEMLIMIT"}.Within("/")
	}
	return board.MachineBudget("/")
}

// CardBytes returns CardTBW as a number, 0 if it is not set.
func (c Config) CardBytes() int64 {
	n, _ := units.Bytes(c.CardTBW) // Validate has checked it
	return n
}
