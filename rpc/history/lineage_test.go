package history

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/backuppb"
	"waypoint/api/checkpointpb"
	"waypoint/api/historypb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/rpc/rpctest"
)

// restoreVolume records that the volume has gone back to a backup.
func (s shop) restoreVolume(at, backupID string) {
	tx := s.Store.Read()
	p := proto.CloneOf(tx.Project("shop"))
	p.Branches = append(p.Branches, &projectpb.Branch{
		Workspace: "default", CreatedAt: clock(at), Volumes: []string{"data"},
		SourceId: backupID, SourceAt: tx.Checkpoint(backupID).GetTakenAt(),
	})
	rpctest.Put(s.Fixture, p)
}

func TestATimeAfterARestoreGetsNothingThatItHasDiscarded(t *testing.T) {
	s := newShop(t)
	s.keep("HEALTHY", clock("08:00"), backuppb.Reason_REASON_SCHEDULE)
	s.keep("DEFACED", clock("09:00"), backuppb.Reason_REASON_SCHEDULE)
	s.keep("UNDO", clock("09:30"), backuppb.Reason_REASON_RESTORE)
	s.restoreVolume("09:31", "HEALTHY")
	s.wants(&historypb.PlanRequest{}, "DEFACED: DATA_ROLLBACK", "that the restore of 2030-01-02 09:31:00 UTC has discarded")
	s.restoreVolume("11:00", "UNDO")

	for _, target := range []string{"", "data"} {
		for at, want := range map[string]string{"09:10": "DEFACED", "09:30": "UNDO", "10:00": "HEALTHY", "11:30": "UNDO"} {
			s.wants(&historypb.PlanRequest{At: clock(at), Target: target}, want+": DATA_ROLLBACK")
		}
	}
	s.wants(&historypb.PlanRequest{At: clock("10:00")}, "HEALTHY: DATA_ROLLBACK", "and 2030-01-02 10:00:00 UTC may be missing")
}

func TestAPointThatARestoreHasDiscardedIsLeftOut(t *testing.T) {
	s := newShop(t).withPoint()
	s.wants(&historypb.PlanRequest{}, "BASE: DATA_ROLLBACK", "later data than the newest backup, up to 2030-01-02 09:00:00 UTC")
	s.restoreVolume("09:30", "BASE")
	if plan := s.wants(&historypb.PlanRequest{At: clock("10:00")}, "BASE: DATA_ROLLBACK", "has discarded"); plan.GetPoint() != nil {
		t.Errorf("the plan takes the point %v", plan.GetPoint())
	}
}

func TestASiteThatWaitsForItsDataGetsItsLastPoint(t *testing.T) {
	s := newShop(t).withPoint()
	p := proto.CloneOf(s.Store.Read().Project("shop"))
	p.Restores = []*projectpb.Restore{{Workspace: "default", Phase: projectpb.Restore_PHASE_INCOMPLETE}}
	rpctest.Put(s.Fixture, p)
	for _, inBucket := range []bool{false, true} {
		s.wants(&historypb.PlanRequest{InBucket: inBucket}, "BASE: WORKSPACE_RESTORE", "the point of 2030-01-02 09:00:00")
	}
}

func TestACopyIsOfflineOrSaysThatItIsNot(t *testing.T) {
	s := newShop(t)
	s.save("FILES", clock("08:00"), func(c *checkpointpb.Checkpoint) { c.Databases = nil })
	s.save("ROWS", clock("09:00"), nil) // The machines here have no firewall, which a database needs.
	for _, c := range []struct {
		id, says                string
		online, isOffline, asks bool
	}{
		{id: "FILES", says: "reach nothing outside", isOffline: true},
		{id: "FILES", says: "can reach the outside", online: true},
		{id: "ROWS", says: "cannot be kept offline", asks: true},
	} {
		plan := s.wants(&historypb.PlanRequest{Id: c.id, As: "before", Online: c.online}, c.id+": WORKSPACE_RESTORE", c.says)
		if plan.GetJobs()[0].GetOffline() != c.isOffline || (plan.GetRisk() != "") != c.asks {
			t.Errorf("%+v: the plan is %v", c, plan)
		}
	}
	_, err := s.plan(&historypb.PlanRequest{Online: true})
	rpctest.WantError(t, err, errs.Invalid, "-as=NAME")
}
