//go:build faults

package btrfs_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

func TestManySeedsOfStreamsAndLogs(t *testing.T) {
	for range 10 {
		seed := rand.Uint64()
		t.Run(fmt.Sprint("streams of seed ", seed), func(t *testing.T) { applyRandomStreams(t, seed, 30) })
		t.Run(fmt.Sprint("log of seed ", seed), func(t *testing.T) { logRandomly(t, seed, 90) })
	}
}
