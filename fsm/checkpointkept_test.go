package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/updatepb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// keeper has a workspace with the volume "data". Each checkpoint has the ID of its job.
type keeper struct{ *machine }

func newKeeper(t testing.TB) keeper {
	m := newStores(t).withCopies("data")
	m.endUp()
	return keeper{m}
}

func (k keeper) begin(job string) (token string) {
	k.Helper()
	k.running(job, "new", &jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "default"})
	token = commandpb.JobTokenID(job, 1)
	record := k.checkpointBy(job, job, 1)
	record.Checkpoint.TakenAt = k.stampAt(k.now)
	k.ok(k.as(token, record))
	return token
}

func (k keeper) succeed(job string) {
	k.Helper()
	k.ok(k.as(node1, &commandpb.JobFinish{Fence: fenceOf(job, 1), State: jobpb.State_STATE_SUCCEEDED}))
}

func (k keeper) advance(job string, steps ...updatepb.Step) {
	k.Helper()
	for _, step := range steps {
		k.ok(k.as(commandpb.JobTokenID(job, 1), &commandpb.UpdateAdvance{Fence: fenceOf(job, 1), Step: step}))
	}
}

func (k keeper) kept() (ids []string) {
	for _, c := range state.KeptCheckpoints(k.store.Read(), "", "") {
		ids = append(ids, c.GetId())
	}
	return ids
}

func (k keeper) rollBack(workspace, id string) *commandpb.Result {
	return k.do(&commandpb.JobSubmit{Id: "back to " + id, Spec: &jobpb.Spec{
		Operation: jobpb.Operation_OPERATION_DATA_ROLLBACK, Project: "shop", Workspace: workspace,
		Checkpoint: &jobpb.CheckpointWork{Id: id},
	}})
}

func TestFailuresNeverPushOutTheLastGoodCheckpoint(t *testing.T) {
	for seed := range uint64(5) {
		random := rand.New(rand.NewPCG(seed, 0))
		k := newKeeper(withoutTwin{t})
		lastGood, hasFailed := "", false
		for i := range 40 {
			job := fmt.Sprintf("job%02d", i)
			k.begin(job)
			if !hasFailed {
				lastGood = job
			}
			hasFailed = random.IntN(4) > 0
			if hasFailed {
				k.failJob(job)
			} else {
				k.succeed(job)
			}
			kept := k.kept()
			if kept[0] != job || !slices.Contains(kept, lastGood) || len(kept) > 5 || len(kept) != len(k.copies("data").GetSnapshots()) {
				t.Fatalf("seed %d: the last good one is %s, and %v are kept with %v", seed, lastGood, kept, k.copies("data").GetSnapshots())
			}
		}
	}
}

func TestAVolumeKeepsTheSnapshotOfItsOwnAppWhenTheCheckpointExpires(t *testing.T) {
	k := newKeeper(t)
	storage := &deploymentpb.Storage{MountedCopies: []string{"data"}, Volumes: []*deploymentpb.Volume{{Name: "data", Id: "data", HasCopies: true}}}
	d := &deploymentpb.Deployment{Id: "d", App: shopRef(), Fence: fenceOf("a", 1), Storage: storage}
	k.ok(k.as(k.begin("a"), &commandpb.DeploymentCreate{Deployment: d}))
	k.succeed("a")
	for _, job := range []string{"b", "c", "d", "e"} {
		k.begin(job)
		k.succeed(job)
	}
	s := k.copies("data").Snapshot("a")
	if strings.Join(k.kept(), "") != "edc" || s.GetApp() != "web" || !slices.Equal(s.GetDeployments(), []string{"web/v1"}) {
		t.Errorf("%v are kept, and the first snapshot is %v", k.kept(), s)
	}
}

func TestARollbackNeedsAWholeCheckpointOfItsWorkspace(t *testing.T) {
	k := newKeeper(t)
	for _, job := range []string{"a", "b"} {
		k.begin(job)
		k.succeed(job)
	}
	k.refused(errs.NotFound, k.rollBack("other", "a"))
	k.ok(k.rollBack("default", "a"))
	k.evictionLeaves("a")
	k.refused(errs.Conflict, k.rollBack("default", "b"))

	k.ok(k.do(&commandpb.JobCancel{Id: "back to a"}))
	k.ok(k.do(&commandpb.ProjectDestroy{Name: "shop"}))
	if len(k.kept()) > 0 {
		t.Errorf("a new project of that name would find %v", k.kept())
	}
}

func TestAnUpdateRestoresItsCheckpointAlthoughItsJobAndTheWriterAreLost(t *testing.T) {
	k := newKeeper(t)
	restore := &commandpb.CopiesRestore{
		Request:    &copiespb.RestoreRequest{Project: "shop", Workspace: "default", Name: "data", SnapshotId: "a"},
		SnapshotId: "damaged",
	}
	k.refused(errs.PermissionDenied, k.as(k.begin("a"), restore))
	k.advance("a", updatepb.Step_STEP_BEGIN, updatepb.Step_STEP_CHANGE)
	k.failJob("a")
	k.evictionLeaves("a")
	k.refused(errs.Conflict, k.do(deletionOf("data", "a")))
	k.refused(errs.Conflict, k.do(restore))

	revert := k.store.Read().Update("shop", "default").GetJobId()
	k.ok(k.lead(&commandpb.JobAssign{Id: revert, RunnerId: "new"}))
	k.ok(k.as(commandpb.JobTokenID(revert, 1), restore))
	k.hasRound("data", 9, "a")
	k.lose("a")
	k.hasRound("data", 8, "b", "c")
	k.holds("data", "b", &copiespb.Holding{Writing: true})
	k.refused(errs.Conflict, k.as(commandpb.JobTokenID(revert, 1), &commandpb.UpdateAdvance{Fence: fenceOf(revert, 1), Step: updatepb.Step_STEP_RESTART}))

	restore.SnapshotId = "damaged again"
	k.ok(k.as(commandpb.JobTokenID(revert, 1), restore))
	k.hasRound("data", 8, "b")
	k.holds("data", "b", &copiespb.Holding{Writing: true})
	k.advance(revert, updatepb.Step_STEP_RESTART, updatepb.Step_STEP_END)
	if base := k.copies("data").GetBase(); base.GetSequence() != 7 || len(k.kept()) > 0 {
		t.Errorf("the volume begins with %v, and %v are kept", base, k.kept())
	}
}
