package disk

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"waypoint/internal/diskspace"
)

func TestOnlyTheGrowerIsStoppedAndInTime(t *testing.T) {
	random := rand.New(rand.NewPCG(6, 8))
	for range 100 {
		size := (10 + random.Int64N(100)) << 30
		rate := size / (300 + random.Int64N(300))
		grower := []string{"small", otherFiles}[random.IntN(2)]
		sizes := map[string]int64{"large": size / 10 * 7}
		l := ledger{}
		wasWarned := false
		for now := time.Unix(0, 0); ; now = now.Add(roundInterval) {
			sizes[grower] += rate
			sizes["large"] += rate / 1000
			used := sizes[grower] + sizes["large"]
			usage := diskspace.Usage{Size: uint64(size), Used: uint64(used), Free: uint64(size - used)}
			if usage.Free < usage.Reserve()/2 {
				t.Fatalf("%s still grows at %+v", grower, usage)
			}
			stopped := l.update(now, usage, map[string]*source{"small": {size: sizes["small"]}, "large": {size: sizes["large"]}})
			if len(stopped) == 0 {
				_, wasWarned = l.timeLeft(grower, usage)
				continue
			}
			if !slices.Equal(stopped, []string{grower}) || usage.Free > usage.Reserve() || !wasWarned {
				t.Fatalf("%s grows, and %v are stopped at %+v; warned: %v", grower, stopped, usage, wasWarned)
			}
			break
		}
	}
}

func TestAFailedMeasurementIsNoGrowth(t *testing.T) {
	l := ledger{}
	usage := diskspace.Usage{Size: 20 << 30, Used: 19 << 30, Free: 1 << 30}
	for _, s := range []*source{{size: 5 << 30}, {isIncomplete: true}, {size: 5 << 30}} {
		if stopped := l.update(time.Now(), usage, map[string]*source{"app": s}); len(stopped) > 0 {
			t.Errorf("%v are stopped after %+v", stopped, s)
		}
	}
}
