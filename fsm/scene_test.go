package fsm

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/access"
	"waypoint/protocol"
)

// scene is a command in the middle of being applied, on rows that the test writes itself. It is for guards against
// states that only a race, a lost runner or a dishonest job leads to. It has the project "shop" with the app "web".
type scene struct {
	*testing.T
	*op
}

func newScene(t *testing.T) scene {
	tx := state.New().Begin().Command()
	tx.SetNodeVersion(protocol.Current().GetNode().GetCurrent())
	s := scene{t, &op{WriteTx: tx, now: timestamppb.New(time.Unix(1_700_000_000, 0)), command: &commandpb.Command{}}}
	s.caller.scope = access.Everything()
	write(s, &projectpb.Project{Name: "shop", Apps: []*projectpb.App{{Name: "web"}}})
	return s
}

// eachScene runs each case in a new scene. The name of a case says why it must hold.
func eachScene(t *testing.T, cases map[string]func(scene)) {
	for name, run := range cases {
		t.Run(name, func(t *testing.T) { run(newScene(t)) })
	}
}

func write[M state.Row](s scene, row M) M {
	state.Put(s.WriteTx, row)
	return row
}

func (s scene) want(what string, got, want any) {
	s.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		s.Errorf("%s = %v, want %v", what, got, want)
	}
}

func (s scene) wantRefusal(kind errs.Kind, err error) {
	s.Helper()
	if !errs.Is(err, kind) {
		s.Errorf("the error is %v, want one of the kind %v", err, kind)
	}
}

func failure[T any](_ T, err error) error { return err }

func (s scene) ago(d time.Duration) *timestamppb.Timestamp {
	return timestamppb.New(s.now.AsTime().Add(-d))
}

func appNamed(name string) *apppb.Ref {
	return &apppb.Ref{Project: "shop", Workspace: "default", App: name}
}

func (s scene) editProject(edit func(*projectpb.Project)) {
	p := proto.CloneOf(s.Project("shop"))
	edit(p)
	write(s, p)
}

// job adds a running job, in the default workspace unless its spec has one.
func (s scene) job(id string, operation jobpb.Operation, spec *jobpb.Spec) *jobpb.Job {
	spec = cmp.Or(spec, &jobpb.Spec{})
	spec.Operation, spec.Project, spec.Workspace = operation, "shop", cmp.Or(spec.GetWorkspace(), "default")
	return write(s, &jobpb.Job{Id: id, Spec: spec, State: jobpb.State_STATE_RUNNING, Attempt: 1, CreatedAt: s.now, CreatedBy: "admin"})
}

// calls lets a job be the caller, and returns its fence.
func (s scene) calls(job *jobpb.Job) *deploymentpb.Fence {
	s.caller.job = job
	return &deploymentpb.Fence{JobId: job.GetId(), Attempt: job.GetAttempt()}
}

func (s scene) end(job *jobpb.Job, outcome jobpb.State) *jobpb.Job {
	job = proto.CloneOf(job)
	job.State = outcome
	return write(s, job)
}

// checkpoint adds one, in the default workspace and of this moment unless it says otherwise.
func (s scene) checkpoint(c *checkpointpb.Checkpoint) *checkpointpb.Checkpoint {
	c.Project, c.Workspace, c.TakenAt = cmp.Or(c.GetProject(), "shop"), cmp.Or(c.GetWorkspace(), "default"), cmp.Or(c.GetTakenAt(), s.now)
	return write(s, c)
}

// volume adds the volume "data" with copies, whose ID is "data" too.
func (s scene) volume(snapshots ...*copiespb.Snapshot) *copiespb.Volume {
	s.editProject(func(p *projectpb.Project) {
		p.Volumes = []*deploymentpb.Volume{{Workspace: "default", Name: "data", Id: "data", HasCopies: true}}
	})
	v := &copiespb.Volume{Id: "data", Name: "data", Project: "shop", Workspace: "default", Generation: 1, Snapshots: snapshots}
	return write(s, v)
}

func takenSnapshot(id string, kind copiespb.Snapshot_Kind) *copiespb.Snapshot {
	return &copiespb.Snapshot{Id: id, Kind: kind, Round: &copiespb.Round{Generation: 1, Sequence: 1}}
}

// filesIn is the volume "data" in a kept checkpoint.
func filesIn(snapshotID string) []*checkpointpb.Volume {
	return []*checkpointpb.Volume{{Name: "data", Id: "data", SnapshotId: snapshotID}}
}

func (s scene) database(id, name string, spec *databasepb.Spec) *databasepb.Database {
	db := &databasepb.Database{Id: id, App: appNamed(name), State: databasepb.State_STATE_READY, Spec: cmp.Or(spec, &databasepb.Spec{})}
	return write(s, db)
}

// restoring records a restore of the default workspace.
func (s scene) restoring(r *projectpb.Restore) *projectpb.Restore {
	r.Workspace = "default"
	putRestore(s.op, "shop", r)
	return r
}

func (s scene) branches() []*projectpb.Branch { return s.Project("shop").GetBranches() }

const (
	opUp       = jobpb.Operation_OPERATION_UP
	opBackup   = jobpb.Operation_OPERATION_WORKSPACE_BACKUP
	opFork     = jobpb.Operation_OPERATION_WORKSPACE_FORK
	opRestore  = jobpb.Operation_OPERATION_WORKSPACE_RESTORE
	opRollback = jobpb.Operation_OPERATION_DATA_ROLLBACK

	phaseFetching   = projectpb.Restore_PHASE_FETCHING
	phaseIncomplete = projectpb.Restore_PHASE_INCOMPLETE
	phaseDeploying  = projectpb.Restore_PHASE_DEPLOYING

	aDay = 24 * time.Hour
)
