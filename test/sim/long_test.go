//go:build faults

package sim

import (
	"math/rand/v2"
	"testing"
)

func TestNewSeeds(t *testing.T) {
	first := rand.Uint64N(1 << 48)
	t.Logf("the first seed is %d", first)
	checkReached(t, runSeeds(t, 0, first, 10_000, twinEveryLong))
}
