//go:build faults

package handover_test

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"testing"
)

var firstSeed = flag.Uint64("seed", 0, "the first seed of TestNoConfirmedWriteIsLostWithNewSeeds")

func TestNoConfirmedWriteIsLostWithNewSeeds(t *testing.T) {
	first := cmp.Or(*firstSeed, rand.Uint64N(1<<48))
	t.Logf("-seed=%d repeats this test, and so does the seed of a failure", first)
	checkSeeds(t, 3, first, 20_000)
	checkSeeds(t, 5, first, 10_000)
	checkPairs(t, first, 1000)
}
