package problems_test

import (
	"strings"
	"testing"

	"waypoint/api/jobpb"
	"waypoint/api/updatepb"
	"waypoint/fsm/state"
	"waypoint/rpc/diagnosis/problems"
)

// hold lets an update hold the shop, for which so many jobs have been queued to revert it.
func (w *world) hold(reverts uint32) {
	w.job("7", jobpb.Operation_OPERATION_UP, "", jobpb.State_STATE_RUNNING)
	put(w, &updatepb.Update{
		Project: "shop", Workspace: "default", JobId: "7", StartedAt: in(0), Reverts: reverts, Error: "the store is full",
	})
}

func TestAHoldIsToldInPlaceOfItsStoppedApps(t *testing.T) {
	w := newWorld(t)
	w.failVisitors()
	examples()[problems.AppDown].raise(w)
	w.hold(0)
	u := w.login(w.User)
	u.sees(nil, examples()[problems.WorkspaceHeld].key)
	for _, got := range []string{u.status(), u.startPage()} {
		if !strings.Contains(got, "held for an update since") {
			t.Errorf("the hold is not shown:\n%s", got)
		}
	}
	if got := w.Store.Read().BackupRefusal(state.WorkspaceRef{Project: "shop", Workspace: "default"}); !strings.Contains(got, "held for an update") {
		t.Errorf("the obstacle to a backup is %q", got)
	}
}

func TestAFailedRevertNamesItsErrorAndTheWayOut(t *testing.T) {
	w := newWorld(t)
	w.hold(2)
	got := w.login(w.User).status()
	if !strings.Contains(got, "the store is full") || !strings.Contains(got, "job cancel -force 7") {
		t.Errorf("the status is:\n%s", got)
	}
}
