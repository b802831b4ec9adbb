package fsm_test

import (
	"testing"

	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

func TestARestoredCopyIsOfflineFromItsJobOn(t *testing.T) {
	m := newShop(t).withSavedCheckpoint()
	for workspace, isOffline := range map[string]bool{"offline": true, "online": false} {
		spec := restoreInto(workspace)
		spec.Offline = isOffline
		m.ok(m.do(&commandpb.JobSubmit{Id: workspace, Spec: spec}))
		tx := m.store.Read()
		fork := tx.Fork("shop", workspace)
		if tx.IsOffline("shop", workspace) != isOffline || fork.GetInternalNetworks() != isOffline || state.PurposeOf(fork) != state.ForUsers {
			t.Errorf("the fork is %v", fork)
		}
	}
	m.ok(m.do(&commandpb.JobCancel{Id: "online"}))
	again := restoreInto("online")
	again.Offline = true
	m.refused(errs.Conflict, m.do(&commandpb.JobSubmit{Id: "again", Spec: again}))
}
