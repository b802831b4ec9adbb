package drain

import (
	"slices"
	"testing"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
)

// newPair returns a cluster whose second machine is c.
func newPair(t *testing.T) cluster {
	c := newCluster(t)
	c.Machine("c", "192.0.2.3")
	c.Report("c", &machinepb.Facts{BootId: "first"})
	return c
}

func (c cluster) lose(names ...string) {
	c.Lead(&commandpb.Command_CopiesAdvance{CopiesAdvance: &commandpb.CopiesAdvance{Down: names, Lost: names}})
}

// wantEvacuations follows the plan, with no pause before a retry, and returns the jobs for c that may still do work.
func (c cluster) wantEvacuations(count int) []*jobpb.Job {
	c.Helper()
	for range 3 {
		due, _ := PlanEvacuations(c.Store.Read(), c.Store.Read().Meta().Time.Add(time.Hour))
		for _, command := range due {
			c.Lead(command)
		}
	}
	jobs := slices.DeleteFunc(c.Store.Read().Evacuations("c"), func(job *jobpb.Job) bool {
		return state.JobEnded(job) || job.GetCancelRequested()
	})
	if len(jobs) != count {
		c.Fatalf("the jobs are %v, want %d", jobs, count)
	}
	return jobs
}

func (c cluster) start(job *jobpb.Job) *deploymentpb.Fence {
	c.Lead(&commandpb.Command_JobAssign{JobAssign: &commandpb.JobAssign{Id: job.GetId(), RunnerId: "b"}})
	return &deploymentpb.Fence{JobId: job.GetId(), Attempt: 1}
}

func TestEachLossOfAMachineIsEvacuatedOnce(t *testing.T) {
	c := newPair(t)
	for range 2 {
		c.Lead(&commandpb.Command_CopiesAdvance{CopiesAdvance: &commandpb.CopiesAdvance{Down: []string{"c"}}})
		c.wantEvacuations(0)
		c.lose("c")
		c.succeed(c.wantEvacuations(1)[0].GetId())
		c.wantEvacuations(0)
		c.lose()
		c.wantEvacuations(0)
	}
}

func TestAMachineThatIsBackNeedsAnEvacuationOnlyToCleanUp(t *testing.T) {
	c := newPair(t)
	c.lose("c")
	c.wantEvacuations(1)
	c.lose()
	c.wantEvacuations(0)

	c.lose("c")
	fence := c.start(c.wantEvacuations(1)[0])
	c.lose()
	c.Do(&commandpb.Command_JobFinish{JobFinish: &commandpb.JobFinish{Fence: fence, State: failed}})
	c.succeed(c.wantEvacuations(1)[0].GetId())
	c.wantEvacuations(0)
}

func TestAnEvacuationDoesNotWaitForItsLostRunner(t *testing.T) {
	c := newPair(t)
	c.lose("c")
	first := c.start(c.wantEvacuations(1)[0])
	c.lose("b", "c")
	if next := c.wantEvacuations(1)[0]; next.GetId() == first.GetJobId() {
		t.Error("the job has stayed with the lost runner")
	}
}

func TestADrainedMachineIsNotEvacuated(t *testing.T) {
	c := newPair(t)
	id := ids.New()
	c.Do(&commandpb.Command_MachineDrain{MachineDrain: &commandpb.MachineDrain{Name: "c", Id: id, Reason: machinepb.Drain_REASON_REBOOT}})
	done := &commandpb.MachineProgress{Name: "c", DrainId: id, Phase: machinepb.Drain_PHASE_DRAINING, Done: true}
	c.Lead(&commandpb.Command_MachineProgress{MachineProgress: done})
	c.lose("c")
	c.wantEvacuations(0)
}

func TestAnImpairedMachineIsKeptEmptyUntilItsDrainEnds(t *testing.T) {
	c := newPair(t)
	impair := func(impaired map[string]*machinepb.Impairment) {
		c.Lead(&commandpb.Command_CopiesAdvance{CopiesAdvance: &commandpb.CopiesAdvance{Impaired: impaired}})
	}
	wantOne := func(force bool) {
		t.Helper()
		job := c.wantEvacuations(1)[0]
		if got := job.GetSpec().GetMachine().GetForce(); got != force {
			t.Fatalf("the job has force = %t, want %t", got, force)
		}
		c.succeed(job.GetId())
		c.wantEvacuations(0)
	}

	impair(map[string]*machinepb.Impairment{"c": {Cause: machinepb.Impairment_CAUSE_LINK}})
	c.wantEvacuations(0)
	drain := &commandpb.MachineDrain{Name: "c", Id: ids.New(), Reason: machinepb.Drain_REASON_MANUAL}
	c.Do(&commandpb.Command_MachineDrain{MachineDrain: drain})
	wantOne(true)

	impair(nil)
	c.wantEvacuations(0)
	c.Do(&commandpb.Command_MachineResume{MachineResume: &commandpb.MachineResume{Name: "c"}})
	wantOne(false)
}
