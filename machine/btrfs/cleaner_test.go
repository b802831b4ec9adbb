package btrfs

import (
	"testing"
	"time"
)

func TestTheCleanerIsWokenForFewCommits(t *testing.T) {
	for _, c := range []struct {
		uncleaned int64
		sinceLast time.Duration
		want      bool
	}{
		{0, time.Hour, false},
		{1, time.Second, false},
		{1, 2 * time.Second, true},
		{8, time.Second, true},
		{100, 10 * time.Millisecond, false},
	} {
		if got := isCleanDue(c.uncleaned, c.sinceLast); got != c.want {
			t.Errorf("with %d deletions after %v, a clean is due: %v", c.uncleaned, c.sinceLast, got)
		}
	}
}
