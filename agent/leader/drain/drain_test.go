package drain

import (
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

// cluster has the real state machine, a swarm, and the worker b with its runner.
type cluster struct {
	*testing.T
	*rpctest.Fixture
}

func newCluster(t *testing.T) cluster {
	c := cluster{t, rpctest.New(t)}
	fence, _ := c.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_SWARM})
	c.Do(&commandpb.Command_SwarmSet{SwarmSet: &commandpb.SwarmSet{Fence: fence, Sealed: []byte("swarm")}})
	c.Do(&commandpb.Command_JobFinish{JobFinish: &commandpb.JobFinish{Fence: fence, State: succeeded}})
	c.Machine("b", "192.0.2.2")
	c.Report("b", &machinepb.Facts{BootId: "first"})
	token, _ := c.Token(authpb.TokenKind_TOKEN_KIND_RUNNER, "b")
	c.Do(&commandpb.Command_RunnerAttach{RunnerAttach: &commandpb.RunnerAttach{Runner: &runnerpb.Runner{
		Id: "b", Name: "b", Host: "b", Slots: 1, NodeId: c.NodeID, NodeBoot: c.BootID, Generation: 1,
		TokenId: token.GetId(), SwarmRole: runnerpb.SwarmRole_SWARM_ROLE_MANAGER,
	}}})
	return c
}

// round runs one round as a leader that has just been elected.
func (c cluster) round() {
	c.Helper()
	task := Task{Store: c.Store, Waiting: func(*state.Tx, *jobpb.Job) string { return "" }, Now: time.Now, Logger: hclog.NewNullLogger()}
	must.NoError(c.T, task.Round(c.Context(), c.Leader(), c.Store.Read()))
}

func (c cluster) drain() {
	drain := &commandpb.MachineDrain{Name: "b", Id: ids.New(), Reason: machinepb.Drain_REASON_REBOOT}
	c.Do(&commandpb.Command_MachineDrain{MachineDrain: drain})
}

// wantQueued runs two rounds, and returns the one job that they have queued.
func (c cluster) wantQueued(action jobpb.MachineWork_Action) string {
	c.Helper()
	c.round()
	c.round()
	jobs := slices.DeleteFunc(c.Store.Read().MachineJobs(), state.JobEnded)
	if len(jobs) != 1 || jobs[0].GetSpec().GetMachine().GetAction() != action {
		c.Fatalf("the jobs are %v, want one with %s", jobs, action)
	}
	return jobs[0].GetId()
}

func (c cluster) succeed(job string) {
	c.Lead(&commandpb.Command_JobAssign{JobAssign: &commandpb.JobAssign{Id: job, RunnerId: "b"}})
	fence := &deploymentpb.Fence{JobId: job, Attempt: 1}
	c.Do(&commandpb.Command_JobFinish{JobFinish: &commandpb.JobFinish{Fence: fence, State: succeeded}})
}

func (c cluster) wantPhase(phase machinepb.Drain_Phase) {
	c.Helper()
	c.round()
	if drain := c.Store.Read().Machine("b").GetDrain(); drain.GetPhase() != phase {
		c.Fatalf("the drain is %v, want %s", drain, phase)
	}
}

func TestRebootGoesOnUnderEachNewLeader(t *testing.T) {
	c := newCluster(t)
	for _, boot := range []string{"second", "third"} {
		c.drain()
		c.succeed(c.wantQueued(prepare))
		c.succeed(c.wantQueued(stop))
		c.wantPhase(machinepb.Drain_PHASE_DRAINED)
		c.Report("b", &machinepb.Facts{BootId: boot})
		c.succeed(c.wantQueued(activate))
		c.succeed(c.wantQueued(spread))
		c.wantPhase(machinepb.Drain_PHASE_UNSPECIFIED)
		if got := c.Store.Read().Machine("b").GetSpreadBootId(); got != boot {
			t.Errorf("the machine has its share for the boot %q, not %q", got, boot)
		}
	}
}

func TestResumeCancelsTheJobOfTheDrain(t *testing.T) {
	c := newCluster(t)
	c.drain()
	job := c.wantQueued(prepare)
	if waiting := c.Store.Read().Machine("b").GetDrain().GetWaiting(); len(waiting) != 1 {
		t.Errorf("the drain waits for %q", waiting)
	}
	c.Do(&commandpb.Command_MachineResume{MachineResume: &commandpb.MachineResume{Name: "b"}})
	c.wantQueued(activate)
	if got := c.Store.Read().Job(job).GetState(); got != jobpb.State_STATE_CANCELED {
		t.Errorf("the job of the drain is %s", got)
	}
}

func TestRebootMovesNothingUntilAnUpdateHasEnded(t *testing.T) {
	c := newCluster(t)
	volume := &deploymentpb.Volume{Name: "data", Source: "shop_data", Host: "b", Machine: "b"}
	c.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web"}}})
	c.Do(&commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{Deployment: &deploymentpb.Deployment{
		Id: "d", App: &apppb.Ref{Project: "shop", App: "web", Workspace: "default"},
		Storage: &deploymentpb.Storage{Volumes: []*deploymentpb.Volume{volume}},
	}}})
	c.Do(&commandpb.Command_DeploymentFinish{DeploymentFinish: &commandpb.DeploymentFinish{Id: "d"}})
	_, endHold := c.BeginUpdate("shop", "default")
	update := c.Store.Read().Update("shop", "default").GetJobId()
	c.drain()
	c.wantPhase(machinepb.Drain_PHASE_DRAINING)
	waiting := c.Store.Read().Machine("b").GetDrain().GetWaiting()
	if jobs := c.Store.Read().MachineJobs(); len(jobs) > 0 || !slices.Equal(waiting, []string{"job " + update + " (up)"}) {
		t.Fatalf("the drain has the jobs %v, and waits for %q", jobs, waiting)
	}

	endHold()
	fence := &deploymentpb.Fence{JobId: update, Attempt: 1}
	c.Do(&commandpb.Command_JobFinish{JobFinish: &commandpb.JobFinish{Fence: fence, State: jobpb.State_STATE_FAILED}})
	c.succeed(c.wantQueued(prepare))
	c.succeed(c.wantQueued(stop))
	c.wantPhase(machinepb.Drain_PHASE_DRAINED)
}
