package jobs_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"waypoint/agent/leader/jobs"
	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/rpc/rpctest"
)

func (b *bench) attachInSwarm(host, release string, role runnerpb.SwarmRole) string {
	return b.attach(host, func(r *runnerpb.Runner) {
		r.Host, r.Slots, r.SwarmRole, r.Build = host, 10, role, &versionpb.Build{Release: release}
	})
}

func aboutMachine(host string) *commandpb.Command_JobSubmit {
	spec := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_MACHINE, Machine: &jobpb.MachineWork{Host: host}}
	return &commandpb.Command_JobSubmit{JobSubmit: &commandpb.JobSubmit{Id: ids.New(), Spec: spec}}
}

func (b *bench) drain(host string) {
	b.Machine(host, "192.0.2.2")
	b.Do(&commandpb.Command_MachineDrain{MachineDrain: &commandpb.MachineDrain{Name: host, Id: ids.New(), Reason: machinepb.Drain_REASON_MANUAL}})
}

func TestOnlyTheLeaderSubmitsJobsAboutMachines(t *testing.T) {
	b := newShop(t)
	_, err := b.Apply(t.Context(), &commandpb.Command{RequestId: ids.New(), TokenId: commandpb.NodeTokenID(b.NodeID), Kind: aboutMachine("b")})
	if !errs.Is(err, errs.PermissionDenied) {
		t.Error(err)
	}
}

func TestJobAboutAMachineGoesToANewManagerOnAnotherMachine(t *testing.T) {
	b := newShop(t)
	b.attachInSwarm("old", "0.2.0", runnerpb.SwarmRole_SWARM_ROLE_MANAGER)
	b.attachInSwarm("worker", "0.3.0", runnerpb.SwarmRole_SWARM_ROLE_WORKER)
	b.attachInSwarm("builder", "0.3.0", runnerpb.SwarmRole_SWARM_ROLE_UNSPECIFIED)
	own := b.attachInSwarm("b", "0.3.0", runnerpb.SwarmRole_SWARM_ROLE_MANAGER)
	b.drain("b")
	b.term(new(atomic.Int64))
	first := b.running(b.Lead(aboutMachine("b")).GetIds()[0])
	if first.GetRunnerId() != own {
		t.Errorf("the only runner that can do the job has not got it: %v", first)
	}
	b.finish(first)
	other := b.attach("other", func(r *runnerpb.Runner) {
		r.SwarmRole, r.Build = runnerpb.SwarmRole_SWARM_ROLE_MANAGER, &versionpb.Build{Release: "0.3.0"}
	})
	if second := b.running(b.Lead(aboutMachine("b")).GetIds()[0]); second.GetRunnerId() != other {
		t.Errorf("the job is not on the other machine: %v", second)
	}
}

func TestNoDeploymentStartsWhileInstancesMove(t *testing.T) {
	b := newShop(t)
	runner := b.attachInSwarm("a", "0.3.0", runnerpb.SwarmRole_SWARM_ROLE_MANAGER)
	b.term(new(atomic.Int64))
	b.running(b.submitSpec(operation("api", nil))) // It does not hold up the machine's job.
	moving := b.running(b.Lead(aboutMachine("b")).GetIds()[0])
	up := b.submitSpec(operation("web", nil))
	b.running(b.submit(nil)) // The leader has looked at all jobs by now.
	b.mustBeQueued(up)
	if got := jobs.Waiting(b.Store.Read(), b.job(up)); !strings.HasSuffix(got, "to end (machine b)") {
		t.Errorf("the deployment is %q", got)
	}
	assign := &commandpb.Command_JobAssign{JobAssign: &commandpb.JobAssign{Id: up, RunnerId: runner}}
	if _, err := b.Leader().Apply(t.Context(), &commandpb.Command{Kind: assign}); !errs.Is(err, errs.Conflict) {
		t.Errorf("the state machine lets the deployment start: %v", err)
	}
	b.finish(moving)
	b.running(up)
}

func TestDrainedMachineGetsItsJobsWhenItResumes(t *testing.T) {
	b := newShop(t)
	runner := b.attachInSwarm("b", "0.3.0", runnerpb.SwarmRole_SWARM_ROLE_MANAGER)
	b.drain("b")
	b.term(new(atomic.Int64))
	up := b.submitSpec(operation("web", nil))
	b.running(b.submit(&jobpb.Target{RunnerId: runner}))
	b.mustBeQueued(up)
	if got := jobs.Waiting(b.Store.Read(), b.job(up)); !strings.HasPrefix(got, "waiting for machine b, which is drained") {
		t.Errorf("the deployment is %q", got)
	}
	b.Do(&commandpb.Command_MachineResume{MachineResume: &commandpb.MachineResume{Name: "b"}})
	b.running(up)
}

func TestAJobAvoidsAMachineThatIsImpairedAndNotDrainedYet(t *testing.T) {
	for impaired, healthy := range map[string]string{"a": "b", "b": "a"} {
		b := newShop(t)
		runners := map[string]string{}
		for i, name := range []string{"a", "b"} {
			b.Machine(name, fmt.Sprint("192.0.2.", i+1))
			runners[name] = b.attachInSwarm(name, "0.3.0", runnerpb.SwarmRole_SWARM_ROLE_MANAGER)
		}
		hangs := map[string]*machinepb.Impairment{impaired: {Cause: machinepb.Impairment_CAUSE_DOCKER_HANGS}}
		b.Lead(&commandpb.Command_CopiesAdvance{CopiesAdvance: &commandpb.CopiesAdvance{Impaired: hangs}})
		b.term(new(atomic.Int64))

		if job := b.running(b.submitSpec(operation("web", nil))); job.GetRunnerId() != runners[healthy] {
			t.Errorf("the job runs on %s, want %s", impaired, healthy)
		}
	}
}

func TestAJobThatPlacesVolumesWaitsForNothing(t *testing.T) {
	b := newShop(t)
	rpctest.Copies(b.Fixture) // Its job goes on running, and has all apps of the workspace.
	b.attachInSwarm("a", "0.3.0", runnerpb.SwarmRole_SWARM_ROLE_MANAGER)
	b.attachInSwarm("b", "0.3.0", runnerpb.SwarmRole_SWARM_ROLE_WORKER)
	c := b.attach("c", func(r *runnerpb.Runner) {
		r.Host, r.Slots, r.SwarmRole, r.Build = "c", 1, runnerpb.SwarmRole_SWARM_ROLE_MANAGER, &versionpb.Build{Release: "0.3.0"}
	})
	b.Lead(&commandpb.Command_CopiesAdvance{CopiesAdvance: &commandpb.CopiesAdvance{Down: []string{"a"}}})
	busy := aboutMachine("b")
	b.Lead(busy)
	b.Lead(&commandpb.Command_JobAssign{JobAssign: &commandpb.JobAssign{Id: busy.JobSubmit.GetId(), RunnerId: c}})
	b.term(new(atomic.Int64))
	spec := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_VOLUME_PLACE, Project: "shop", Workspace: "default"}
	id := b.Lead(&commandpb.Command_JobSubmit{JobSubmit: &commandpb.JobSubmit{Id: ids.New(), Spec: spec}}).GetIds()[0]
	if job := b.running(id); job.GetRunnerId() != c {
		t.Errorf("the job is not on the manager that is up: %v", job)
	}
}

func TestJobWithStoredFilesWaitsForANewRunner(t *testing.T) {
	b := newShop(t)
	b.attachInSwarm("old", "0.2.0", runnerpb.SwarmRole_SWARM_ROLE_MANAGER)
	spec := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "default", FilesVersion: 1}
	id := ids.New()
	b.Do(&commandpb.Command_JobSubmit{JobSubmit: &commandpb.JobSubmit{Id: id, Spec: spec}})
	tx := b.Store.Read()
	if got := jobs.Waiting(tx, tx.Job(id)); !strings.Contains(got, "release 0.3 or newer") {
		t.Errorf("the job is %q", got)
	}
	upgraded := b.attachInSwarm("new", "0.3.0", runnerpb.SwarmRole_SWARM_ROLE_MANAGER)
	b.term(new(atomic.Int64))
	if got := b.running(id).GetRunnerId(); got != upgraded {
		t.Errorf("runner %s has the job", got)
	}
}
