package fsm_test

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/authpb"
	"waypoint/api/backuppb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/api/updatepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/backup"
	"waypoint/internal/ids"
)

// goBackTo describes a restore in place, or a rollback of data if work is nil.
func goBackTo(id string, work *jobpb.RestoreWork) *jobpb.Spec {
	spec := inDefault(jobpb.Operation_OPERATION_DATA_ROLLBACK)
	spec.Checkpoint = &jobpb.CheckpointWork{Id: id, Restore: work}
	return spec
}

// beginGoingBack runs a job up to where it replaces data.
func (a archivist) beginGoingBack(job string, spec *jobpb.Spec) {
	a.Helper()
	a.pass(time.Minute)
	a.running(job, "new", spec)
	a.advance(job, updatepb.Step_STEP_BEGIN)
	a.ok(a.record(job))
	a.advance(job, updatepb.Step_STEP_CHANGE)
}

func (a archivist) commit(job string) {
	a.Helper()
	a.advance(job, updatepb.Step_STEP_COMMIT)
	a.succeed(job)
}

func TestManyRestoresInARowKeepTheStateFromBeforeTheFirst(t *testing.T) {
	for name, work := range map[string]*jobpb.RestoreWork{"restore": {}, "rollback -data": nil} {
		a := newArchivist(withoutTwin{t}, false)
		a.keepOnMachines("chosen", backuppb.Reason_REASON_REQUEST)
		for i := range 8 {
			a.beginGoingBack(fmt.Sprint("r", i), goBackTo("chosen", work))
			a.commit(fmt.Sprint("r", i))
		}
		if got := fmt.Sprint(a.kept()); got != "[r7 r6 r5 r4 r3 r0 chosen]" || !a.has("r0") {
			t.Errorf("%s keeps %s, with the snapshots %v", name, got, a.copies("data").GetSnapshots())
		}
	}
}

func TestManyRestoresOfAVolumeKeepItsFilesFromBeforeTheFirst(t *testing.T) {
	for version, want := range map[uint32]bool{6: false, 7: true} { // Servers of release 0.4 keep the last two.
		m := storesAtVersion(t, version)
		for i := range uint64(8) {
			m.pass(time.Minute)
			m.takeSnapshot(fmt.Sprint("r", i), copiespb.Snapshot_KIND_RESTORE, i+1)
		}
		has := func(id string) bool { return m.copies("data").Snapshot(id) != nil }
		if has("r0") != want || has("r3") != want || has("r1") {
			t.Errorf("in version %d, the snapshots are %v", version, m.copies("data").GetSnapshots())
		}
	}
}

func TestAReplacedDatabaseStaysWhileAWayBackNeedsIt(t *testing.T) {
	a := newArchivist(withoutTwin{t}, false)
	a.addBackedUp("first", "db", time.Hour)
	a.keepOnMachines("chosen", backuppb.Reason_REASON_SCHEDULE)
	for i := range 8 { // Only the second restore replaces the database.
		job := fmt.Sprint("r", i)
		a.beginGoingBack(job, goBackTo("chosen", &jobpb.RestoreWork{}))
		if i == 1 {
			a.addBackedUp("second", "spare", time.Hour)
			replace := replaceDatabase("first", "second", "db-old")
			replace.Fence = fenceOf(job, 1)
			a.ok(a.as(commandpb.JobTokenID(job, 1), replace))
		}
		a.commit(job)
	}
	former := a.store.Read().Database("first")
	if former.GetKeptFor() != "r1" || a.has("r1") {
		t.Fatalf("%v are kept, and the former database is %v", a.kept(), former)
	}
	destroy := inDefault(jobpb.Operation_OPERATION_DATABASE_DESTROY)
	destroy.Database = &jobpb.DatabaseWork{Name: "db-old"}
	a.ok(a.lead(&commandpb.JobSubmit{Id: "destroy", Spec: destroy}))
	a.ok(a.assign("destroy"))
	destroyed := func(id string) *commandpb.Result {
		db := proto.CloneOf(a.store.Read().Database(id))
		db.State = destroying
		return a.as(commandpb.JobTokenID("destroy", 1), &commandpb.DatabaseApply{Fence: fenceOf("destroy", 1), Database: db})
	}

	a.pass(backup.KeepRequested - time.Hour)
	a.refused(errs.Conflict, destroyed("first"))
	tx := a.store.Read()
	if why := tx.DatabaseObstacle(tx.Checkpoint("r0"), tx.Checkpoint("r0").Database("db"), a.now); why != "" {
		t.Errorf("the first restore cannot be undone: %s", why)
	}
	a.pass(2 * time.Hour)
	a.refused(errs.Conflict, destroyed("second"))
	a.ok(destroyed("first"))
}

func TestNoPartOfARestoreReplacesFilesAfterItsRevert(t *testing.T) {
	a := newArchivist(t, true)
	a.save(time.Hour, "saved", 1)
	a.beginGoingBack("r", goBackTo("saved", &jobpb.RestoreWork{FromBucket: true}))
	part := inDefault(jobpb.Operation_OPERATION_WORKSPACE_PART)
	part.PartOf = fenceOf("r", 1)
	part.Volume = "data"
	part.Checkpoint = &jobpb.CheckpointWork{Id: "saved", Step: jobpb.CheckpointWork_STEP_INSTALL}
	for _, id := range []string{"running", "queued"} {
		a.ok(a.as(commandpb.JobTokenID("r", 1), &commandpb.JobSubmit{Id: id, Spec: part}))
	}
	a.ok(a.assign("running"))
	a.refused(errs.Conflict, a.updateStep("r", updatepb.Step_STEP_FAIL))
	a.failJob("running")
	a.advance("r", updatepb.Step_STEP_FAIL)
	if job := a.store.Read().Job("queued"); !state.JobEnded(job) {
		t.Errorf("during the revert, this may start: %v", job)
	}
}

func TestAChosenBackupGetsNoLaterRows(t *testing.T) {
	for _, isExact := range []bool{false, true} {
		a := archivist{keeper{newShop(t)}}
		a.withRunner("new")
		a.ok(a.do(bucketWithFolder("folder")))
		a.addBackedUp("db", "db", oneDay)
		a.running("saved", "new", backupSpec(nil))
		a.ok(a.record("saved"))
		a.ok(a.as(commandpb.JobTokenID("saved", 1), finishBackup("saved")))
		a.succeed("saved")
		a.ok(a.do(applyDatabase("db", "db", destroying)))
		a.ok(a.do(&commandpb.DatabaseDelete{Id: "db"}))

		spec := restoreInto("default")
		spec.Checkpoint.Exact = isExact
		a.ok(a.do(&commandpb.JobSubmit{Id: "restore", Spec: spec}))
		if r := a.store.Read().WorkspaceRestore("shop", "default"); r.GetNewest() == isExact {
			t.Errorf("with exact = %t, the restore is %v", isExact, r)
		}
	}
}

func TestAFollowerRunsOnlyAfterTheSuccessOfItsJob(t *testing.T) {
	a := newArchivist(t, false)
	follow := func(id, earlier string) *commandpb.Result {
		spec := uploadToData()
		spec.After = earlier
		return a.do(&commandpb.JobSubmit{Id: id, Spec: spec})
	}
	a.refused(errs.NotFound, follow("lost", "unknown"))
	a.running("first", "new", backupSpec(&jobpb.BackupWork{OnMachines: true}))
	a.ok(follow("second", "first"))
	a.ok(follow("third", "second"))
	a.ok(follow("fourth", "third"))
	a.refused(errs.Conflict, a.assign("second"))
	a.succeed("first")
	a.ok(a.assign("second"))
	a.failJob("second")
	for _, id := range []string{"third", "fourth"} {
		if job := a.store.Read().Job(id); job.GetState() != jobpb.State_STATE_CANCELED {
			t.Errorf("after the failure, a follower is %v", job)
		}
	}
	a.refused(errs.Conflict, follow("late", "second"))
}

func TestATokenForOtherWorkspacesOrProjectsRestoresAndCopiesNothing(t *testing.T) {
	a := updated(t)
	a.addBackedUp("db", "db", oneDay)
	a.ok(a.do(&commandpb.ProjectApply{Name: "blog", Apps: []string{"web"}}))
	a.ok(a.do(limitedToken("staging", "staging")))
	a.ok(a.do(&commandpb.TokenCreate{Token: &authpb.Token{
		Id: "blog", Kind: authpb.TokenKind_TOKEN_KIND_USER, Role: authpb.Role_ROLE_DEVELOPER, Projects: []string{"blog"},
	}}))
	files := uploadToData()
	files.Files.Restore = &jobpb.FilesRestore{}
	files.BackupAt = a.stamp()
	fork := forkSpec("default", "staging")
	fork.Fork.CheckpointId = "update"
	fork.Fork.At = a.stamp()
	beside := restoreInto("staging")
	beside.Checkpoint.Id = "present"
	specs := map[string]*jobpb.Spec{
		"machines": goBackTo("update", &jobpb.RestoreWork{}),
		"bucket":   goBackTo("present", &jobpb.RestoreWork{FromBucket: true}),
		"volume":   goBackTo("update", &jobpb.RestoreWork{Volume: "data"}),
		"deleted":  goBackTo("present", &jobpb.RestoreWork{Volume: "data", FromBucket: true, Recreates: true}),
		"archive":  goBackTo("", &jobpb.RestoreWork{Database: "db", SourceId: "db", At: a.stamp()}),
		"files":    files,
		"backup":   backupSpec(&jobpb.BackupWork{OnMachines: true}),
		"fork":     fork,
		"beside":   beside,
	}
	isAccepted := func(token string, spec *jobpb.Spec) bool {
		id := ids.New()
		if a.as(token, &commandpb.JobSubmit{Id: id, Spec: spec}).GetError() != nil {
			return false
		}
		a.ok(a.assign(id))
		isRefusedFork := spec.GetFork() != nil && a.as(commandpb.JobTokenID(id, 1), &commandpb.ForkBegin{}).GetError() != nil
		a.failJob(id)
		return !isRefusedFork
	}
	places := map[string]state.WorkspaceRef{
		"staging": {Project: "shop", Workspace: "staging"},
		"blog":    {Project: "blog", Workspace: "other"},
	}
	for token, own := range places {
		for name, spec := range specs {
			moved := proto.CloneOf(spec) // This job runs where the token may work, and names a foreign source.
			moved.Project, moved.Workspace = own.Project, own.Workspace
			namesSource := spec.GetCheckpoint() != nil || spec.GetFork() != nil
			if isAccepted(token, spec) || (namesSource && isAccepted(token, moved)) {
				t.Errorf("the token for %s may run the job %q", token, name)
			}
		}
	}
	beside.Workspace = "another" // The fork takes the first name.
	for name, spec := range specs {
		if !isAccepted(userToken, spec) {
			t.Errorf("an admin cannot run the job %q", name)
		}
	}
}

func TestDataOfAnAbandonedRevertDescendsFromItsSourceUnlessARestoreLiesBetween(t *testing.T) {
	a := newArchivist(withoutTwin{t}, false)
	a.keepOnMachines("older", backuppb.Reason_REASON_REQUEST)
	a.pass(time.Minute)
	a.keepOnMachines("newer", backuppb.Reason_REASON_REQUEST)
	abandon := func(job, backup string) *projectpb.Branch {
		a.beginGoingBack(job, goBackTo(backup, &jobpb.RestoreWork{}))
		a.failJob(job)
		a.ok(a.do(&commandpb.JobCancel{Id: a.heldBy().GetJobId(), Force: true}))

		branches := a.store.Read().Project("shop").BranchesOf("default")
		return branches[len(branches)-1]
	}

	if b := abandon("first", "older"); b.GetSourceId() != "older" {
		t.Errorf("the first branch is %v, want it to begin at its backup", b)
	}
	if b := abandon("second", "newer"); b.GetSourceId() != "" || b.GetSourceAt() != nil {
		t.Errorf("the second branch is %v, want no source, because its former data may lack the writes of its backup", b)
	}
}
