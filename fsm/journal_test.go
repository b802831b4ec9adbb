package fsm_test

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/journalpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

func (m *machine) baseIn(id string) *commandpb.JournalBase {
	return &commandpb.JournalBase{CheckpointId: id, Base: &journalpb.Base{Folder: m.store.Read().Bucket().GetFolder(), Segment: "s"}}
}

func TestABaseOfTheJournalIsNotThinnedOut(t *testing.T) {
	for _, isBase := range []bool{true, false} {
		m := newBackingUp(t)
		m.endUp()
		m.pass(24*time.Hour - m.now.Sub(m.now.Truncate(24*time.Hour))) // The last backup of a day would stay.
		m.saveInBucket("b", 42)
		if isBase {
			m.refused(errs.PermissionDenied, m.as(node1, m.baseIn("b")))
			m.refused(errs.Conflict, m.lead(&commandpb.JournalBase{CheckpointId: "b", Base: &journalpb.Base{Folder: "other"}}))
			m.ok(m.lead(m.baseIn("b")))
			m.unchanged(m.lead(m.baseIn("b")))
		}
		for hour := range 26 {
			id := fmt.Sprint("c", 100+hour)
			m.saveInBucket(id, 42)
			report := &commandpb.ManifestReport{Folder: m.store.Read().Bucket().GetFolder(), TakenAt: m.stamp(), CheckpointIds: []string{id}}
			m.ok(m.lead(report))
		}
		if exists := m.store.Read().Checkpoint("b") != nil; exists != isBase {
			t.Errorf("the backup is a base: %t, and it exists: %t", isBase, exists)
		}
	}
}

func TestARestoreKeepsTheJournalOfItsPoint(t *testing.T) {
	saved := func(id, workspace string) *checkpointpb.Checkpoint {
		return &checkpointpb.Checkpoint{
			Id: id, Project: "shop", Workspace: workspace, SavedAt: timestamppb.Now(), Apps: []*checkpointpb.App{{Name: "web"}},
		}
	}
	m := newShop(t).withArchivedBucket(saved("base", "default"), saved("foreign", "staging"), saved("saved", "default"))
	m.ok(m.lead(m.baseIn("foreign")))
	spec := restoreInto("default")
	for _, id := range []string{"base", "foreign", "none"} {
		spec.Checkpoint.Point = &journalpb.Point{BaseId: id, Entry: "e"}
		m.refused(errs.NotFound, m.do(&commandpb.JobSubmit{Id: "j", Spec: spec}))
	}
	m.ok(m.lead(m.baseIn("base")))
	spec.Checkpoint.Point.BaseId = "base"
	m.startAlone("j", spec)
	expire := &commandpb.JournalBase{CheckpointId: "base"}
	m.refused(errs.Conflict, m.lead(expire))
	m.failJob("j")
	m.refused(errs.Conflict, m.lead(expire))

	job := m.startAlone("again", restoreInto("default"))
	if r := m.store.Read().WorkspaceRestore("shop", "default"); r.GetPoint().GetEntry() != "e" {
		t.Errorf("the repeated restore is %v", r)
	}
	m.ok(m.as(job, advanceTo(deploying)))
	m.ok(m.as(job, advanceTo(restored)))
	m.failJob("again")
	m.ok(m.lead(expire))
}

func TestUploadsAreCountedForThirtyDays(t *testing.T) {
	m := newBackingUp(t)
	m.endUp()
	for range 80 {
		m.ok(m.lead(&commandpb.JournalReport{Uploads: &journalpb.Uploads{Objects: 1, Bytes: 10}}))
		m.pass(12 * time.Hour)
	}
	settings := m.store.Read().Bucket()
	days := state.RecentUploads(settings, m.now)
	if len(settings.GetJournalUploads()) > 30 || len(days) < 29 || days[1].GetObjects() != 2 || days[1].GetBytes() != 20 {
		t.Errorf("the uploads are %v", settings.GetJournalUploads())
	}
}

func TestAnOutlineHasTheVersionsSinceTheLastBackup(t *testing.T) {
	m := newShop(t)
	m.servesTag("v1", "wiki@sha256:1")
	base := m.store.Read().DraftCheckpoint("shop", "default")
	base.Id = "base"
	base.Folder = "old"
	base.TakenAt = m.stamp()
	base.SavedAt = m.stamp()
	base.Images = []*checkpointpb.Image{{Name: "wiki@sha256:1"}}
	m.withArchivedBucket(base)
	m.ok(m.lead(m.baseIn("base")))
	outline := func(id string) *commandpb.JournalOutline {
		return &commandpb.JournalOutline{Id: id, Project: "shop", Workspace: "default"}
	}
	m.refused(errs.Conflict, m.lead(outline("unchanged")))

	m.servesTag("v2", "wiki@sha256:1")
	m.refused(errs.PermissionDenied, m.as(node1, outline("second")))
	m.ok(m.lead(outline("second")))
	if c := state.LastOutline(m.store.Read(), base); c.Deployments()[shopRef().GetApp()] != "v2" || len(c.GetImages()) != 1 {
		t.Errorf("the outline is %v", c)
	}
	if backups := m.store.Read().Checkpoints("shop", "default"); len(backups) != 1 {
		t.Errorf("the backups are %v", backups)
	}

	m.servesTag("v3", "wiki@sha256:3")
	m.refused(errs.Conflict, m.lead(outline("without-image")))
	m.ok(m.lead(&commandpb.JournalBase{CheckpointId: "base"}))
	if m.store.Read().Checkpoint("second") != nil {
		t.Error("the outline outlives its base")
	}
}
