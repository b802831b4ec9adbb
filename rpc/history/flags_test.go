package history

import (
	"testing"

	"waypoint/api/backuppb"
	"waypoint/api/copiespb"
	"waypoint/api/historypb"
	"waypoint/errs"
)

func TestACopyOfADatabaseCanGetItsWholeArchive(t *testing.T) {
	s := newShop(t)
	s.save("HOURLY", clock("08:00"), nil)
	for _, request := range []*historypb.PlanRequest{{Newest: true}, {Image: "postgres:15"}, {From: "s3://b/old"}} {
		request.Target = "db"
		request.As = "db2"
		work := s.wants(request, ": DATABASE_RESTORE", "the end of its backups").GetJobs()[0].GetDatabase()
		if work.GetAt() != nil || work.GetImage() != request.GetImage() || work.GetFrom() != request.GetFrom() {
			t.Errorf("for %v, the job does %v", request, work)
		}
	}
}

func TestAHostDoesNotMoveAVolumeWithCopies(t *testing.T) {
	s := newShop(t)
	s.save("HOURLY", clock("08:00"), nil)
	if plan, err := s.plan(&historypb.PlanRequest{Target: "data", Host: "elsewhere"}); !errs.Is(err, errs.Conflict) {
		t.Errorf("the plan is %v: %v", plan, err)
	}
}

func TestOnlyItsIDChoosesWhatAFailedVersionHasLeft(t *testing.T) {
	s := newShop(t)
	s.keep("SERVED", clock("09:00"), backuppb.Reason_REASON_SCHEDULE)
	s.addSnapshot(&copiespb.Snapshot{Id: "LEFT", Kind: copiespb.Snapshot_KIND_RESTORE, OfUpdate: true, CreatedAt: clock("11:00")})
	s.wants(&historypb.PlanRequest{Target: "data"}, "SERVED: DATA_ROLLBACK")
	s.wants(&historypb.PlanRequest{Target: "data", Id: "LEFT"}, "LEFT: DATA_ROLLBACK", "left by a failed version")
}
