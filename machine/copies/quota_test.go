package copies

import (
	"math/rand/v2"
	"testing"

	"waypoint/api/copiespb"
	"waypoint/machine/btrfs"
)

func TestVolumesThatGrowLeaveRoomForALargerOne(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		room := btrfs.Room{Free: 2<<30 + random.Uint64N(8<<30), Reserve: 1 << 30}
		quotas := make([]quota, 2+random.IntN(3))
		sizes := make([]uint64, len(quotas))
		sizes[0] = 100 << 30
		for range 2000 {
			for i := range quotas {
				written := random.Uint64N(40 << 20)
				if i == 0 {
					written = random.Uint64N(20 << 10)
				}
				if quotas[i].stage == notFull {
					sizes[i] += written
					room.Free -= min(room.Free, written)
				}
				quotas[i].decide(sizes[i], 0, room)
			}
		}
		if quotas[0].stage != notFull || quotas[1].stage != smallFiles || room.Free < room.Reserve/3 {
			t.Fatalf("seed %d: %+v leave %+v", seed, quotas, room)
		}
		q := resumeQuota(&copiespb.Shortage{Stage: smallFiles, OfStore: true, BaseBytes: quotas[1].taken.base})
		if q.decide(sizes[1], 0, room); q.stage != smallFiles {
			t.Fatalf("seed %d: a restart leads to %+v", seed, q)
		}
		if q.decide(sizes[1]/4, 0, room); q.stage != notFull {
			t.Fatalf("seed %d: a deletion leads to %+v", seed, q)
		}
	}
}

func TestOnlyGrowthWithinAStageLeadsToTheNext(t *testing.T) {
	var q quota
	for _, step := range []struct {
		mib  uint64
		want copiespb.Shortage_Stage
	}{
		{100, notFull}, {101, smallFiles}, {300, smallFiles}, {302, smallFiles}, {310, noWrites}, {400, noWrites},
		{450, noWrites}, {470, stopped}, {101, stopped}, {99, notFull},
	} {
		if q.decide(step.mib<<20, 100<<20, btrfs.Room{Free: 9 << 30, Reserve: 1 << 30}); q.stage != step.want {
			t.Fatalf("%d MiB lead to %v, want %v", step.mib, q.stage, step.want)
		}
	}
}

func TestACopyRefusesOnlyTheVolumeThatTakesItsReserve(t *testing.T) {
	var growing, large growth
	room := btrfs.Room{Free: 3 << 30, Reserve: 1 << 30}
	for bytes := uint64(0); !refusesRounds(&growing, bytes, room); bytes += 1 << 20 {
		room.Free -= 1 << 20
		if refusesRounds(&large, 50<<30+bytes/1000, room) || room.Free < room.Reserve/3 {
			t.Fatalf("the wrong volume goes on with %+v", room)
		}
	}
	if room.Free > room.Reserve/2 || refusesRounds(&growing, 1<<20, room) {
		t.Errorf("the copy refuses too much with %+v", room)
	}
}
