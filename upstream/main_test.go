package upstream

import (
	"testing"

	"edged/internal/dev/leak"
)

func TestMain(pos *testing.M) { leak.Main(pos) }
