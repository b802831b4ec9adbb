package history

import (
	"testing"

	"waypoint/api/backuppb"
	"waypoint/api/historypb"
	"waypoint/fsm/state"
)

func TestAnUndoNeedsItsTargetAndDeletesOnlyAtAPath(t *testing.T) {
	ref := state.WorkspaceRef{Project: "shop", Workspace: "default"}
	w := load(newShop(t).Store.Read(), ref, false, clock("12:00").AsTime())
	for target, want := range map[string]struct{ exists, deletes bool }{
		"data:":       {true, false},
		"data:/a.jpg": {true, true},
		"other:":      {},
		"db":          {},
	} {
		b := &historypb.Backup{Target: target, Reason: backuppb.Reason_REASON_RESTORE, Volumes: []*historypb.Volume{{Name: "data"}}}
		if undo := w.undoOf(&entry{Backup: b}); (undo != nil) != want.exists || undo.GetDelete() != want.deletes {
			t.Errorf("the undo for %s is %v", target, undo)
		}
		b.Reason = backuppb.Reason_REASON_REMOVAL
		if undo := w.undoOf(&entry{Backup: b}); undo != nil {
			t.Errorf("no restore of %s has followed, but the undo is %v", target, undo)
		}
	}
}
