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
}

func (h *history) save(after, keep time.Duration) (added *checkpointpb.Checkpoint, deleted []*checkpointpb.Checkpoint) {
	h.now = h.now.Add(after)
	repository := &checkpointpb.Repository{Store: &backuppb.Store{Bucket: "b", Path: fmt.Sprint(h.volume)}}
	added = &checkpointpb.Checkpoint{
		Id: h.now.Format(time.RFC3339Nano), TakenAt: timestamppb.New(h.now), Folder: fmt.Sprint(h.folder), Partial: h.partial,
		ProjectGeneration: h.generation, Volumes: []*checkpointpb.Volume{{Name: "data", Repository: repository}},
	}
	h.saved = append(h.saved, added)
	deleted = backup.Thin(h.saved, []string{h.named.GetId()}, keep)
	h.saved = slices.DeleteFunc(h.saved, func(c *checkpointpb.Checkpoint) bool { return slices.Contains(deleted, c) })
	return added, deleted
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
			for _, c := range deleted {
				deletions++
				if slices.Contains(protected, c) || !c.GetTakenAt().AsTime().Before(h.named.GetTakenAt().AsTime()) {
					t.Fatalf("seed %d: %v was deleted, and the manifest names %v", seed, c, h.named)
				}
			}
			if again := backup.Thin(h.saved, []string{h.named.GetId()}, keep); len(again) > 0 {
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
