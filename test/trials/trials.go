// Package trials gives the tests of faults their seed, and draws the trials that a shorter run has time for. It must not
// know what a trial does.
package trials

import (
	"hash/crc32"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
)

const (
	// EnvSeed has the seed of a run that is to be repeated.
	EnvSeed = "FAULTS_SEED"
	// EnvDraw makes Draw leave trials out, if it is not empty.
	EnvDraw = "FAULTS_DRAW"
)

// Seed returns the seed in EnvSeed, or else a new one.
func Seed(t testing.TB) uint64 {
	t.Helper()
	text := os.Getenv(EnvSeed)
	if text == "" {
		return rand.Uint64N(1e6)
	}
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", EnvSeed, err)
	}
	return seed
}

// Draw returns all trials, or with EnvDraw only n of them, in their order. The seed and the test's name decide which.
func Draw[T any](t testing.TB, n int, all []T) []T {
	t.Helper()
	if os.Getenv(EnvDraw) == "" || n >= len(all) {
		return all
	}
	seed := Seed(t)
	t.Logf("%d of %d trials are drawn: %s=1 %s=%d draws the same ones", n, len(all), EnvDraw, EnvSeed, seed)
	random := rand.New(rand.NewPCG(seed, uint64(crc32.ChecksumIEEE([]byte(t.Name())))))
	indexes := random.Perm(len(all))[:n]
	slices.Sort(indexes)
	var drawn []T
	for _, i := range indexes {
		drawn = append(drawn, all[i])
	}
	return drawn
}
