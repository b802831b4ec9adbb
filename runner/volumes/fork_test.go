package volumes

import (
	"math/rand/v2"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/backuppb"
	"waypoint/api/copiespb"
	"waypoint/api/volumepb"
)

func TestAForkOfThePastGetsTheNewestDataUpToItsTime(t *testing.T) {
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		at := 1 + random.Int64N(8)
		v := &volumepb.Volume{Copies: &copiespb.Volume{}, Backups: &volumepb.Backups{Status: &backuppb.Status{}}}
		var lastSnapshot, lastBackup int64
		for second := int64(1); second <= 8; second++ {
			now := &timestamppb.Timestamp{Seconds: second}
			s := &copiespb.Snapshot{Kind: copiespb.Snapshot_KIND_DEPLOYMENT, CreatedAt: now, Round: &copiespb.Round{}}
			switch event := random.IntN(6); {
			case event == 0:
				s.Kind = copiespb.Snapshot_KIND_BACKUP
				v.Backups.Status.BackedUpAt = now
				if second <= at {
					lastBackup = second
				}
			case event > 2:
				s.Round = nil
			case second <= at:
				lastSnapshot = second
			}
			v.Copies.Snapshots = append(v.Copies.Snapshots, s)
		}
		got, err := chooseSource(v, time.Unix(at, 0))
		hasNothing := lastSnapshot == 0 && v.Backups.Status.BackedUpAt == nil
		missesBackup := lastBackup > lastSnapshot && !got.TriesBackups
		if (err != nil) != hasNothing || missesBackup || got.Snapshot.GetCreatedAt().GetSeconds() != lastSnapshot {
			t.Fatalf("seed %d: at %d of %v: snapshot %v, backups %t (%v)", seed, at, v, got.Snapshot, got.TriesBackups, err)
		}
		if err := got.checkHasSnapshot(time.Unix(at, 0)); (err == nil) != (lastSnapshot == at) {
			t.Fatalf("seed %d: the last snapshot until %d is of %d, but the check says %v", seed, at, lastSnapshot, err)
		}
	}
}
