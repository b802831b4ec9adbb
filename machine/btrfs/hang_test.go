package btrfs

import (
	"math/rand/v2"
	"testing"
)

func TestDisksThatWriteNowAndThenNeverHang(t *testing.T) {
	random := rand.New(rand.NewPCG(7, 0))
	var s stall
	var now requests
	for range 1000 {
		now.writes++
		for range 1 + random.IntN(readingLimits) {
			for range 1 + random.IntN(looksPerLimit) {
				s.observe(now)
				if s.isHang() {
					t.Fatalf("a slow disk hangs: %+v", s)
				}
			}
			now.reads++
		}
	}
}

func TestDisksWithoutWritesHang(t *testing.T) {
	for name, c := range map[string]struct {
		first       requests
		reads, want uint64
	}{
		"idle":             {requests{5, 5}, 0, 30},
		"reading":          {requests{5, 5}, 1, 90},
		"without counters": {requests{}, 0, 90},
	} {
		s := stall{last: c.first}
		var looks uint64
		for !s.isHang() && looks < 1000 {
			looks++
			s.observe(requests{c.first.reads + looks*c.reads, c.first.writes})
		}
		if looks != c.want {
			t.Errorf("%s: the disk hangs after %d looks, want %d", name, looks, c.want)
		}
	}
}
