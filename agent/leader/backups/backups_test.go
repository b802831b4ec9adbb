package backups

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/backuppb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/api/volumepb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

// shop has the volumes "one" and "two" on host a, with hourly backups to other machines.
type shop struct {
	*testing.T
	*rpctest.Fixture
}

func newShop(t *testing.T) shop {
	s, app := shop{t, rpctest.New(t)}, &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}
	storage, configure := &deploymentpb.Storage{}, &commandpb.VolumeConfigure{App: app}
	for _, name := range []string{"one", "two"} {
		storage.Volumes = append(storage.Volumes, &deploymentpb.Volume{Name: name, Source: name, Host: "a", Machine: "a"})
		configure.Schedules = append(configure.Schedules, &commandpb.VolumeSchedule{Id: name, Schedule: &volumepb.Schedule{Volume: name, Every: durationpb.New(time.Hour)}})
	}
	s.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web"}}})
	s.Do(&commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{Deployment: &deploymentpb.Deployment{Id: "d", App: app, Plugin: "docker", Storage: storage}}})
	s.Do(&commandpb.Command_DeploymentFinish{DeploymentFinish: &commandpb.DeploymentFinish{Id: "d"}})
	s.Do(&commandpb.Command_VolumeConfigure{VolumeConfigure: configure})
	return s
}

// attach connects a runner, whose ID is its host and release.
func (s shop) attach(host, release string) {
	s.Do(&commandpb.Command_RunnerAttach{RunnerAttach: &commandpb.RunnerAttach{Runner: &runnerpb.Runner{
		Id: host + release, Name: host, Host: host, Slots: 2, NodeId: s.NodeID, NodeBoot: s.BootID, Generation: 1, Build: &versionpb.Build{Release: release},
	}}})
}

// step applies the next command, and returns the operation and volume of the job that it has queued, or "".
func (s shop) step(after time.Duration) (what, id string) {
	kind, _ := next(s.Store.Read(), time.Now().Add(after))
	if kind == nil {
		return "", ""
	}
	id = s.Lead(kind).GetIds()[0]
	job := s.Store.Read().Job(id)
	if job.GetState() == jobpb.State_STATE_CANCELED {
		return "cancel", job.GetId()
	}
	return job.GetSpec().Verb() + " " + job.GetSpec().GetVolume(), job.GetId()
}

func (s shop) expect(after time.Duration, want string) string {
	s.Helper()
	got, id := s.step(after)
	if got != want {
		s.Fatalf("after %s: %q, want %q", after, got, want)
	}
	return id
}

func (s shop) succeed(id string) {
	fence := &deploymentpb.Fence{JobId: id, Attempt: 1}
	s.Lead(&commandpb.Command_JobAssign{JobAssign: &commandpb.JobAssign{Id: id, RunnerId: "a0.2.0"}})
	s.Do(&commandpb.Command_VolumeReport{VolumeReport: &commandpb.VolumeReport{Report: &volumepb.ReportRequest{Fence: fence}}})
	s.Do(&commandpb.Command_JobFinish{JobFinish: &commandpb.JobFinish{Fence: fence, State: jobpb.State_STATE_SUCCEEDED}})
}

func (s shop) blocked(want string) {
	s.Helper()
	s.expect(time.Second, "")
	p := s.Store.Read().Project("shop")
	if got := s.Store.Read().BackupProblem(p.Volume("default", "one"), p.BackupsOf("default", "one"), time.Now()); !strings.Contains(got, want) {
		s.Errorf("the problem is %q, want %q", got, want)
	}
}

func TestBackupsNeedNewRunnersOnTwoMachines(t *testing.T) {
	s := newShop(t)
	s.attach("a", "0.1.0")
	s.blocked(`start "waypoint runner agent" (release 0.2 or newer) on a`)
	s.attach("a", "0.2.0")
	s.attach("b", "0.1.0")
	s.blocked("no other machine")
	s.attach("b", "0.2.0")
	s.expect(time.Second, "volume backup one")
	s.Do(&commandpb.Command_RunnerDetach{RunnerDetach: &commandpb.RunnerDetach{Id: "a0.2.0", NodeId: s.NodeID, NodeBoot: s.BootID, Generation: 1}})
	s.expect(time.Second, "cancel")
	s.blocked("cannot run")
}

func TestMachineGetsOneJobAtATime(t *testing.T) {
	s := newShop(t)
	s.attach("a", "0.2.0")
	s.attach("b", "0.2.0")
	for _, want := range []string{"volume backup one", "volume test one", "volume backup two", "volume test two"} {
		id := s.expect(time.Second, want)
		s.expect(time.Second, "")
		s.succeed(id)
	}
	s.expect(59*time.Minute, "")
	s.expect(61*time.Minute, "volume backup one")
}

func TestFailuresAreRepeatedLessAndLessOften(t *testing.T) {
	zero := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	at := func(minutes time.Duration) *timestamppb.Timestamp {
		return timestamppb.New(zero.Add(minutes * time.Minute))
	}
	for _, c := range []struct{ failed, changed, want time.Duration }{
		{failed: -5, want: 60}, {failed: 60, want: 61}, {failed: 80, want: 90}, {failed: 600, want: 660}, {failed: 600, changed: 601, want: 600},
	} {
		got := due(&volumepb.Backups{ChangedAt: at(c.changed)}, at(0), &backuppb.Failure{At: at(c.failed)}, time.Hour, time.Hour)
		if !got.Equal(at(c.want).AsTime()) {
			t.Errorf("after a failure at minute %d: due at %v, want minute %d", c.failed, got, c.want)
		}
	}
}

func TestRunQueuesWhenARunnerConnects(t *testing.T) {
	s := newShop(t)
	ctx, cancel := context.WithTimeout(t.Context(), wait.Scaled(time.Minute))
	ended := make(chan error)
	go func() { ended <- Scheduler{Store: s.Store, Now: time.Now, Logger: s.Logger}.Run(ctx, s.Leader()) }()
	defer func() { cancel(); <-ended }()
	s.attach("a", "0.2.0")
	s.attach("b", "0.2.0")
	for {
		watch := state.NewWatchSet()
		if len(s.Store.Read().Watch(watch).Jobs(state.JobFilter{})) > 0 {
			return
		}
		must.NoError(t, watch.Wait(ctx))
	}
}

func TestProjectsWithoutBackupsWakeNothing(t *testing.T) {
	f, watch := rpctest.New(t), state.NewWatchSet()
	if kind, _ := next(f.Store.Read().Watch(watch), time.Now()); kind != nil {
		t.Fatalf("got %v", kind)
	}
	f.Do(&commandpb.Command_JobSubmit{JobSubmit: &commandpb.JobSubmit{Id: ids.New(), Spec: &jobpb.Spec{Operation: jobpb.Operation_OPERATION_NOOP}}})
	if watch.Fired() {
		t.Error("a job wakes the scheduler")
	}
}
