package restic

import (
	"fmt"
	"testing"
	"time"
)

func TestOnlyOldSnapshotsOfOwnDeletedCheckpointsAreUnneeded(t *testing.T) {
	now := time.Now()
	old := now.Add(-72 * time.Hour)
	own := []string{usedTag + "1", checkpointTag + "own"}
	list := []Snapshot{
		{ID: "of a block", Time: old},
		{ID: "of another cluster", Time: old, Tags: []string{checkpointTag + "other"}},
		{ID: "needed", Time: old, Tags: own},
		{ID: "recent", Time: now.Add(-30 * time.Hour), Tags: own},
	}
	for i := range 24 {
		if got := Unneeded(list, "own", []string{"needed"}, now); got != nil {
			t.Fatalf("with %d thinned checkpoints, got %v", i, got)
		}
		list = append(list, Snapshot{ID: fmt.Sprint(i), Time: old, Tags: own})
	}
	if got := Unneeded(list, "own", []string{"needed"}, now); len(got) != 24 || got[0].ID != "0" {
		t.Errorf("got %v", got)
	}
}
