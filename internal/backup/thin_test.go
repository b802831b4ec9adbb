package backup_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/backuppb"
	"waypoint/api/checkpointpb"
	"waypoint/internal/backup"
)

// history is a workspace whose checkpoints are thinned after each new one.
type history struct {
	now        time.Time
	saved      []*checkpointpb.Checkpoint
	named      *checkpointpb.Checkpoint
	folder     int
	generation uint32
	volume     int
	partial    bool
	isOld      bool // the servers have release 0.5
}

func (h *history) save(after, keep time.Duration) (added *checkpointpb.Checkpoint, deleted []*checkpointpb.Checkpoint) {
	h.now = h.now.Add(after)
	repository := &checkpointpb.Repository{Store: &backuppb.Store{Bucket: "b", Path: fmt.Sprint(h.volume)}}
	added = &checkpointpb.Checkpoint{
		Id: h.now.Format(time.RFC3339Nano), TakenAt: timestamppb.New(h.now), Folder: fmt.Sprint(h.folder), Partial: h.partial,
		ProjectGeneration: h.generation, Volumes: []*checkpointpb.Volume{{Name: "data", Repository: repository}},
	}
	h.saved = append(h.saved, added)
	deleted = h.thinning(keep).Surplus()
	h.saved = slices.DeleteFunc(h.saved, func(c *checkpointpb.Checkpoint) bool { return slices.Contains(deleted, c) })
	return added, deleted
}

func (h *history) thinning(keep time.Duration) backup.Thinning {
	return backup.Thinning{Saved: h.saved, Named: []string{h.named.GetId()}, Keep: keep, BeforeVersion8: h.isOld}
}

func TestHourlyCheckpointsThinOutToDaysAndWeeks(t *testing.T) {
	const hour, day = time.Hour, 24 * time.Hour
	for _, keep := range []time.Duration{3 * day, backup.Keep} {
		h := &history{now: time.Date(2026, 1, 7, 9, 41, 0, 0, time.UTC)}
		for range 70 * 24 {
			h.named, _ = h.save(hour, keep)
		}
		age := func(i int) time.Duration { return h.now.Sub(h.saved[i].GetTakenAt().AsTime()) }
		if len(h.saved) > 25+14+7 || age(0) > keep || age(0) < keep*2/3 {
			t.Errorf("of %s, %d checkpoints stay, and the oldest has %s", keep, len(h.saved), age(0))
		}
		for i := range len(h.saved) - 1 {
			gap := age(i) - age(i+1)
			if gap > 7*day || (age(i+1) < 13*day && gap > day) || (age(i+1) < day && gap > hour) {
				t.Errorf("there is a gap of %s at the age of %s", gap, age(i+1))
			}
		}
	}
}

func TestAGapErasesNoHistory(t *testing.T) {
	const day = 24 * time.Hour
	h := &history{now: time.Date(2026, 1, 7, 9, 41, 0, 0, time.UTC)}
	for range 70 * 24 {
		h.named, _ = h.save(time.Hour, backup.Keep)
	}
	before, oldest := len(h.saved), h.saved[2]
	h.named, _ = h.save(365*day, backup.Keep)
	h.named, _ = h.save(time.Hour, backup.Keep)
	if len(h.saved) < before-5 || !slices.Contains(h.saved, oldest) {
		t.Errorf("of %d checkpoints, %d are left after a year without any", before, len(h.saved))
	}
	expired := h.thinning(backup.Keep).Expired(oldest.Stores()[0].Location(), 14*day)
	if len(expired) > 8 {
		t.Errorf("a volume that is kept for two weeks loses %d backups", len(expired))
	}
	for range 70 {
		h.named, _ = h.save(day, backup.Keep)
	}
	if age := h.now.Sub(h.saved[0].GetTakenAt().AsTime()); age > backup.Keep {
		t.Errorf("ten weeks after the gap, the oldest checkpoint has %s", age)
	}
}

func TestThinningKeepsWhatNothingElseHas(t *testing.T) {
	deletions := 0
	for seed := range uint64(40) {
		r := rand.New(rand.NewPCG(seed, 1))
		h := &history{now: time.Unix(1e9, 0)}
		keep := time.Duration(r.Int64N(int64(backup.Keep)))
		var protected []*checkpointpb.Checkpoint
		for range 200 {
			longest := []time.Duration{time.Minute, 2 * time.Hour, 30 * 24 * time.Hour}[r.IntN(3)]
			added, deleted := h.save(1+time.Duration(r.Int64N(int64(longest))), keep)
			if deleted != nil && len(h.saved) < 10 {
				t.Fatalf("seed %d: only %d checkpoints are left", seed, len(h.saved))
			}
			for _, c := range deleted {
				deletions++
				if slices.Contains(protected, c) || !c.GetTakenAt().AsTime().Before(h.named.GetTakenAt().AsTime()) {
					t.Fatalf("seed %d: %v was deleted, and the manifest names %v", seed, c, h.named)
				}
			}
			if again := h.thinning(keep).Surplus(); len(again) > 0 {
				t.Fatalf("seed %d: a second pass deletes %v", seed, again)
			}
			switch event := r.IntN(100); {
			case event == 0:
				h.folder++
				protected = slices.Clone(h.saved)
			case event == 1:
				h.generation++
				protected = slices.Clone(h.saved)
			case event == 2:
				added.Settings = &checkpointpb.Settings{}
				protected = slices.Clone(h.saved)
			case event < 8:
				h.volume++
				protected = append(protected, added)
			case event < 60:
				h.named = added
			}
		}
	}
	if deletions < 1000 {
		t.Errorf("only %d checkpoints were deleted", deletions)
	}
}

func TestPartialCheckpointsThinOutAndDisplaceNoWholeOne(t *testing.T) {
	h := &history{now: time.Unix(1e9, 0)}
	for range 30 {
		h.named, _ = h.save(time.Hour, backup.Keep)
	}
	whole := slices.Clone(h.saved)
	h.partial = true
	for range 70 * 24 * 4 {
		h.save(15*time.Minute, backup.Keep)
	}
	if partial := len(h.saved) - len(whole); partial > 60 || partial < 40 || !slices.Equal(h.saved[:len(whole)], whole) {
		t.Errorf("after %d whole checkpoints, %d are left in all", len(whole), len(h.saved))
	}
}

func TestALongGapLeavesTheNewestTenBesideOlderServers(t *testing.T) {
	h := &history{now: time.Unix(1e9, 0), isOld: true}
	for range 20 {
		h.named, _ = h.save(time.Hour, backup.Keep)
	}
	beforeGap := slices.Clone(h.saved)
	h.named, _ = h.save(2*backup.Keep, backup.Keep)
	h.save(time.Hour, backup.Keep)
	if len(h.saved) != 10 || !slices.Equal(h.saved[:8], beforeGap[12:]) {
		t.Errorf("%d checkpoints are left, want the newest ten", len(h.saved))
	}
	if expired := h.thinning(backup.Keep).Expired(h.named.Stores()[0].Location(), time.Minute); len(expired) > 0 {
		t.Errorf("the volume has expired in %d of the newest ten", len(expired))
	}
	old := h.thinning(backup.Keep)
	old.BeforeVersion7 = true
	if surplus := old.Surplus(); len(surplus) != 8 {
		t.Errorf("beside servers of release 0.4, %d checkpoints are surplus, want 8 as on those", len(surplus))
	}
}

func TestFrequentBackupsDisplaceNoWayBack(t *testing.T) {
	h := &history{now: time.Unix(1e9, 0).Truncate(time.Hour)}
	plain, _ := h.save(time.Second, backup.Keep)
	large, _ := h.save(time.Second, backup.Keep)
	large.PrecedesShrinking = true
	beforeUpdate, _ := h.save(time.Second, backup.Keep)
	beforeUpdate.Reason = backuppb.Reason_REASON_UPDATE
	for range 30 {
		h.named, _ = h.save(time.Second, backup.Keep)
	}
	if slices.Contains(h.saved, plain) || !slices.Contains(h.saved, large) || !slices.Contains(h.saved, beforeUpdate) {
		t.Errorf("the oldest checkpoints that are left are %v", h.saved[:2])
	}
}

func TestOnlyALargeLossCountsAsShrinking(t *testing.T) {
	const mib = 1 << 20
	sized := func(files, rows uint64) *checkpointpb.Checkpoint {
		return &checkpointpb.Checkpoint{
			Volumes:   []*checkpointpb.Volume{{Name: "files", BackupId: "id", Bytes: files}},
			Databases: []*checkpointpb.Database{{Name: "rows", Bytes: rows}},
		}
	}
	for _, c := range []struct {
		before, after *checkpointpb.Checkpoint
		want          string
	}{
		{nil, sized(1, 1), "[]"},
		{sized(10*mib, 10*mib), sized(6*mib, 5*mib), "[]"},
		{sized(1000, 10*mib), sized(0, 0), "[]"}, // The size of the database is unknown.
		{sized(10*mib, 10*mib), sized(0, 4*mib), "[volume files database rows]"},
	} {
		if got := fmt.Sprint(backup.Shrunk(c.after, c.before)); got != c.want {
			t.Errorf("from %v to %v: got %s, want %s", c.before, c.after, got, c.want)
		}
	}
}

func TestTheStateFromBeforeASeriesOfRestoresStays(t *testing.T) {
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 2))
		now := time.Unix(1e9, 0)
		var kept []time.Time // newest first
		for range 10 {
			// A series lasts up to three hours, or most of a day if no other one has come shortly before it.
			pause, tries := 2*time.Hour, 1+r.IntN(18)
			if r.IntN(2) == 0 {
				pause, tries = 25*time.Hour, 1+r.IntN(140)
			}
			now = now.Add(pause + time.Duration(r.Int64N(int64(pause))))
			first := now
			for range tries {
				all := append([]time.Time{now}, kept...)
				kept = nil
				for i, stays := range backup.StillRequested(all, now) {
					if stays {
						kept = append(kept, all[i])
					}
				}
				if !slices.Contains(kept, first) || kept[0] != now || len(kept) > 9 {
					t.Fatalf("seed %d: the series has begun at %s, and %v stay", seed, first, kept)
				}
				now = now.Add(time.Duration(r.Int64N(int64(10 * time.Minute))))
			}
		}
	}
}
