package health_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/linkpb"
	"waypoint/api/machinepb"
	"waypoint/internal/ids"
	"waypoint/rpc/rpctest"
)

// simulateObserved starts with three machines of this release that are past their setup. Machine a writes a volume.
func simulateObserved(t *testing.T, test func(c *cluster)) {
	simulate(t, func(c *cluster) {
		c.id, _ = rpctest.Copies(c.Fixture)
		for _, job := range c.Store.Read().InstanceJobs() {
			fence := &deploymentpb.Fence{JobId: job.GetId(), Attempt: 1}
			c.Lead(&commandpb.Command_JobExpire{JobExpire: &commandpb.JobExpire{Fence: fence, RestoreId: ids.New()}})
		}
		for _, name := range []string{"a", "b", "c"} {
			c.Report(name, &machinepb.Facts{BootId: "boot1", Observes: true, Store: &copiespb.StoreFacts{Key: []byte(name)}})
			c.Lead(&commandpb.Command_MachineProgress{MachineProgress: &commandpb.MachineProgress{Name: name, SpreadBootId: "boot1"}})
		}
		c.elect()
		c.pass(time.Minute)
		test(c)
	})
}

func (c *cluster) pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (c *cluster) setDocker(machine string, docker linkpb.Observation_Docker) {
	c.observations.Store(machine, &linkpb.Observation{Docker: docker})
}

// wantDrained lets time pass, and then checks which machine is drained. The name is "" for none.
func (c *cluster) wantDrained(after time.Duration, want string) {
	c.t.Helper()
	c.pass(after)
	tx := c.Store.Read()
	got := tx.MachineWithDrain().GetName()
	if tx.MachineStatus(got).Schedulable {
		got = ""
	}
	if got != want {
		c.t.Fatalf("the drained machine is %q, want %q: %v", got, want, tx.MachineWithDrain())
	}
}

const (
	stopped = linkpb.Observation_DOCKER_STOPPED
	hangs   = linkpb.Observation_DOCKER_HANGS
	runs    = linkpb.Observation_DOCKER_UNSPECIFIED
	// clearTime is how long after its evidence an impairment has ended.
	clearTime = 15 * time.Second
)

func TestTheProbationDoublesUpToAnHour(t *testing.T) {
	simulateObserved(t, func(c *cluster) {
		for _, minutes := range []time.Duration{1, 2, 4, 8, 16, 32, 60, 60} {
			c.setDocker("b", stopped)
			c.wantDrained(3*time.Second, "b")
			c.setDocker("b", runs)
			c.wantDrained(clearTime+minutes*time.Minute-time.Second, "b")
			c.wantDrained(5*time.Second, "")
		}

		c.pass(3 * time.Hour)
		c.setDocker("b", stopped)
		c.wantDrained(3*time.Second, "b")
		c.setDocker("b", runs)
		c.wantDrained(clearTime+time.Minute+4*time.Second, "")
	})
}

func TestAFaultThatHarmsNoVisitorWaits30Seconds(t *testing.T) {
	simulateObserved(t, func(c *cluster) {
		c.setDocker("a", hangs)
		c.wantDrained(29*time.Second, "")
		c.after(0, 1)
		c.wantDrained(4*time.Second, "a")
		c.after(0, 2)
	})
}

func TestADockerThatHangsHoldsUpNoDeployment(t *testing.T) {
	simulateObserved(t, func(c *cluster) {
		c.Job(&jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "staging"})
		c.setDocker("b", hangs)
		c.wantDrained(6*time.Second, "b")
	})
}

func TestNothingIsDrainedIfTheOthersAreNoBetter(t *testing.T) {
	simulateObserved(t, func(c *cluster) {
		for _, name := range []string{"a", "b", "c"} {
			c.setDocker(name, stopped)
		}
		c.wantDrained(time.Minute, "")
		c.setDocker("b", runs)
		c.wantDrained(time.Minute, "")
		c.setDocker("c", runs)
		c.wantDrained(time.Minute, "a")
	})
}

func TestAMachineOnProbationMakesWayForOneThatFails(t *testing.T) {
	simulateObserved(t, func(c *cluster) {
		c.setDocker("b", stopped)
		c.wantDrained(3*time.Second, "b")
		c.setDocker("b", runs)
		c.wantDrained(2*clearTime, "b")
		c.setDocker("c", stopped)
		c.wantDrained(3*time.Second, "c")
	})
}

func TestALostMachineEndsAProbationOnlyIfTooFewAreLeft(t *testing.T) {
	for further, want := range map[int]string{0: "", 2: "b"} {
		simulateObserved(t, func(c *cluster) {
			for i := range further {
				c.Machine(string(rune('d'+i)), fmt.Sprint("192.0.2.", 4+i))
			}
			c.setDocker("b", stopped)
			c.wantDrained(3*time.Second, "b")
			c.aOff.Store(true)
			c.setDocker("b", runs)
			c.wantDrained(2*clearTime, want)
		})
	}
}

func TestAFaultDuringAnAdminsDrainLeavesTimeForTheLastRound(t *testing.T) {
	simulateObserved(t, func(c *cluster) {
		drain := &commandpb.MachineDrain{Name: "a", Id: ids.New(), Reason: machinepb.Drain_REASON_MANUAL}
		c.Do(&commandpb.Command_MachineDrain{MachineDrain: drain})
		c.pass(time.Minute)

		c.setDocker("a", stopped)
		c.pass(5 * time.Second)
		if a := c.Store.Read().Machine("a"); a.GetLost() || a.GetImpairment() == nil {
			t.Errorf("5 s after its fault, the machine is %v, want it impaired, but not lost", a)
		}
	})
}

func TestTheRolesInTheSwarmAreRecordedOnce(t *testing.T) {
	simulateObserved(t, func(c *cluster) {
		c.observations.Store("b", &linkpb.Observation{LeadsSwarm: true})
		c.pass(time.Hour)
		if b := c.Store.Read().Machine("b"); !b.GetLeadsSwarm() || c.term.commands.Load() != 1 {
			t.Errorf("after %d commands, the machine is %v, want one that makes it the leader", c.term.commands.Load(), b)
		}
	})
}

func TestAnAdminHasTheLastWord(t *testing.T) {
	t.Run("a resumed machine is drained again only for another fault", func(t *testing.T) {
		simulateObserved(t, func(c *cluster) {
			c.setDocker("b", stopped)
			c.wantDrained(3*time.Second, "b")
			c.Do(&commandpb.Command_MachineResume{MachineResume: &commandpb.MachineResume{Name: "b"}})
			c.wantDrained(time.Hour, "")

			c.setDocker("b", runs)
			c.pass(time.Minute)
			c.setDocker("b", stopped)
			c.wantDrained(3*time.Second, "b")
		})
	})

	t.Run("automatic drains are off", func(t *testing.T) {
		simulateObserved(t, func(c *cluster) {
			change := &machinepb.SetSettingsRequest{AutomaticDrains: new(false)}
			c.Do(&commandpb.Command_MachineSettingsSet{MachineSettingsSet: &commandpb.MachineSettingsSet{Change: change}})
			c.setDocker("b", stopped)
			c.wantDrained(time.Hour, "")
			if c.Store.Read().Machine("b").GetImpairment() == nil {
				c.t.Error("the machine has no impairment, want one for the status")
			}
		})
	})

	t.Run("an admin's drain stays", func(t *testing.T) {
		simulateObserved(t, func(c *cluster) {
			c.setDocker("b", stopped)
			c.wantDrained(3*time.Second, "b")
			drain := &commandpb.MachineDrain{Name: "b", Id: ids.New(), Reason: machinepb.Drain_REASON_MANUAL}
			c.Do(&commandpb.Command_MachineDrain{MachineDrain: drain})
			c.setDocker("b", runs)
			c.wantDrained(time.Hour, "b")

			c.setDocker("c", stopped)
			c.wantDrained(time.Hour, "b")
		})
	})
}
