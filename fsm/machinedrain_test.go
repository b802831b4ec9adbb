package fsm_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
)

const (
	manual   = machinepb.Drain_REASON_MANUAL
	reboot   = machinepb.Drain_REASON_REBOOT
	shutdown = machinepb.Drain_REASON_SHUTDOWN
	upgrade  = machinepb.Drain_REASON_UPGRADE

	draining = machinepb.Drain_PHASE_DRAINING
	drained  = machinepb.Drain_PHASE_DRAINED
	resuming = machinepb.Drain_PHASE_RESUMING
)

func drainCommand(name string, reason machinepb.Drain_Reason, force bool) *commandpb.MachineDrain {
	return &commandpb.MachineDrain{Name: name, Id: ids.New(), Reason: reason, Force: force}
}

func (m *machine) drain(name string, reason machinepb.Drain_Reason) *commandpb.Result {
	m.Helper()
	return m.do(drainCommand(name, reason, false))
}

func (m *machine) drainOf(name string) *machinepb.Drain {
	return m.store.Read().Machine(name).GetDrain()
}

// phaseDone is the leader's report that the current phase of a machine's drain has ended.
func (m *machine) phaseDone(name string) *commandpb.MachineProgress {
	drain := m.drainOf(name)
	return &commandpb.MachineProgress{Name: name, DrainId: drain.GetId(), Phase: drain.GetPhase(), Done: true}
}

func (m *machine) wantDrain(name string, reason machinepb.Drain_Reason, phase machinepb.Drain_Phase) {
	m.Helper()
	if got := m.drainOf(name); got.GetReason() != reason || got.GetPhase() != phase {
		m.Fatalf("the drain of %s is {%v}, want %v and %v", name, got, reason, phase)
	}
}

func TestADrainIsALockUntilTheMachineHasResumed(t *testing.T) {
	m := newShop(t).withMachines("a", "b")
	m.withRunnerOn("a")
	m.refused(errs.NotFound, m.drain("c", manual))
	m.unchanged(m.do(&commandpb.MachineResume{Name: "a"}))
	m.ok(m.drain("a", manual), "a")
	m.refused(errs.Conflict, m.drain("b", manual))

	waiting := m.phaseDone("a")
	waiting.Done, waiting.Waiting = false, []string{"web"}
	m.refused(errs.PermissionDenied, m.do(waiting))
	m.ok(m.lead(waiting))
	m.unchanged(m.lead(waiting))
	m.refused(errs.StaleAttempt, m.lead(&commandpb.MachineProgress{Name: "a", SpreadBootId: "boot1"}))
	late := m.phaseDone("a")
	m.ok(m.lead(late))
	m.wantDrain("a", manual, drained)
	if got := m.drainOf("a").GetWaiting(); len(got) > 0 {
		t.Errorf("the drained machine waits for %q", got)
	}
	m.unchanged(m.lead(m.phaseDone("a")))
	m.refused(errs.Conflict, m.do(drainCommand("b", manual, true)))

	m.ok(m.do(&commandpb.MachineResume{Name: "a"}))
	m.unchanged(m.do(&commandpb.MachineResume{Name: "a"}))
	m.refused(errs.StaleAttempt, m.lead(late))
	m.refused(errs.Conflict, m.drain("b", manual))
	end := m.phaseDone("a")
	end.SpreadBootId = "boot1"
	m.ok(m.lead(end))
	if row := m.store.Read().Machine("a"); row.GetDrain() != nil || row.GetSpreadBootId() != "boot1" {
		t.Errorf("the resumed machine is %v", row)
	}
	m.ok(m.drain("b", manual), "b")
}

func TestWhichReasonReplacesWhich(t *testing.T) {
	reasons := []machinepb.Drain_Reason{manual, reboot, shutdown, upgrade}
	for has, outcomes := range map[machinepb.Drain_Reason][]string{
		manual:   {"same", "new", "same", "same"},
		reboot:   {"stays", "same", "same", "refused"},
		shutdown: {"new", "new", "same", "refused"},
		upgrade:  {"new", "refused", "new", "same"},
	} {
		for i, asked := range reasons {
			t.Run(has.String()+" then "+asked.String(), func(t *testing.T) {
				m := newShop(t).withMachines("a")
				m.ok(m.drain("a", has))
				m.ok(m.lead(m.phaseDone("a")))
				result := m.drain("a", asked)
				switch outcomes[i] {
				case "same":
					m.unchanged(result)
				case "refused":
					m.refused(errs.Conflict, result)
				case "new":
					m.wantDrain("a", asked, draining)
				case "stays":
					m.ok(result)
					m.wantDrain("a", has, drained)
				}
				m.ok(m.do(&commandpb.MachineResume{Name: "a"}))
				m.ok(m.drain("a", asked))
				m.wantDrain("a", asked, draining)
			})
		}
	}
}

func TestRepeatingADrainWithForceForcesIt(t *testing.T) {
	m := newShop(t).withMachines("a")
	m.ok(m.drain("a", manual))
	first := m.drainOf("a")
	m.ok(m.do(drainCommand("a", manual, true)))
	m.unchanged(m.drain("a", manual))
	if got := m.drainOf("a"); first.GetForce() || !got.GetForce() || got.GetId() != first.GetId() {
		t.Errorf("the drain was %v, and is %v", first, got)
	}
}

func TestANewBootEndsARebootInAnyPhase(t *testing.T) {
	for _, reason := range []machinepb.Drain_Reason{reboot, shutdown} {
		for _, phase := range []machinepb.Drain_Phase{draining, drained} {
			m := newShop(t).withMachines("a")
			m.ok(m.drain("a", reason))
			late := m.phaseDone("a")
			if phase == drained {
				m.ok(m.lead(late))
			}
			m.booted("a", "boot1")
			m.wantDrain("a", reason, phase)
			m.booted("a", "boot2")
			m.refused(errs.StaleAttempt, m.lead(late))
			m.wantDrain("a", reason, resuming)
		}
	}
}

func TestARebootNeedsAKnownBoot(t *testing.T) {
	m := newShop(t)
	m.ok(m.do(registration("a", 1)))
	m.refused(errs.Conflict, m.drain("a", reboot))
	m.ok(m.drain("a", manual))
}

func TestAManualDrainOutlastsAReboot(t *testing.T) {
	for _, reasons := range [][]machinepb.Drain_Reason{{manual}, {manual, reboot}, {reboot, manual}, {manual, shutdown}} {
		m := newShop(t).withMachines("a")
		for _, reason := range reasons {
			m.drain("a", reason)
			m.lead(m.phaseDone("a"))
		}
		m.booted("a", "boot2")
		m.wantDrain("a", manual, draining)
		m.ok(m.lead(m.phaseDone("a")))
		m.booted("a", "boot2")
		m.wantDrain("a", manual, drained)
	}
}

func TestAMachineThatIsGoneDoesNotKeepTheLock(t *testing.T) {
	m := newShop(t).withMachines("a", "b", "c")
	m.ok(m.lead(&commandpb.MachineProgress{Name: "a", SpreadBootId: "boot1"}))
	m.ok(m.attachRunner("laptop", "a", userToken)) // Anybody can name a runner's host like that.
	m.ok(m.drain("a", reboot))
	m.refused(errs.Conflict, m.drain("b", manual))
	m.ok(m.do(drainCommand("b", manual, true)))
	if row := m.store.Read().Machine("a"); row.GetDrain() != nil || row.GetSpreadBootId() != "" {
		t.Errorf("the machine would not get its work back: %v", row)
	}
	m.ok(m.do(&commandpb.MachineRemove{Name: "b"}))
	m.ok(m.drain("c", manual))
}

func TestForceDoesNotWaitForAMachineThatNeverResumes(t *testing.T) {
	m := newShop(t).withMachines("a", "b")
	m.withRunnerOn("a")
	m.ok(m.drain("a", manual))
	m.ok(m.do(&commandpb.MachineResume{Name: "a"}))
	m.ok(m.do(drainCommand("b", manual, true)))
	m.wantDrain("a", 0, 0)
}

func TestAMachineServiceDrainsOnlyForItsOwnShutdown(t *testing.T) {
	m := newShop(t).withMachines("a", "b")
	m.withTokens()
	for _, command := range []proto.Message{
		drainCommand("b", shutdown, false), drainCommand("a", shutdown, true), drainCommand("a", manual, false),
		drainCommand("a", reboot, false), drainCommand("a", upgrade, false), &commandpb.MachineResume{Name: "a"},
	} {
		m.refused(errs.PermissionDenied, m.as("m-a", command))
	}
	for _, token := range []string{"viewer", "developer", "blogger", runnerToken} {
		m.refused(errs.PermissionDenied, m.as(token, drainCommand("a", shutdown, false)))
	}
	m.ok(m.as("m-a", drainCommand("a", shutdown, false)))
}

func TestFalseShutdownsDoNotHoldTheLock(t *testing.T) {
	m := newShop(t).withMachines("a", "b")
	m.withRunnerOn("a")
	claim := func() *commandpb.Result { return m.as("m-a", drainCommand("a", shutdown, false)) }
	m.ok(claim())
	m.pass(state.ShutdownLimit - time.Second)
	m.booted("a", "boot2")
	m.ok(claim())
	m.pass(time.Second)
	m.ok(m.lead(&commandpb.MachineResume{Name: "a"}))
	m.refused(errs.Conflict, claim())
	m.ok(m.lead(m.phaseDone("a")))

	m.ok(claim())
	m.ok(m.do(drainCommand("b", manual, true)))
	m.refused(errs.Conflict, claim())
}

func TestARecoveryRebootsNoMachine(t *testing.T) {
	for _, c := range []struct {
		machine string // The cluster is recovered on a.
		reasons []machinepb.Drain_Reason
		reason  machinepb.Drain_Reason
		phase   machinepb.Drain_Phase
	}{
		{"a", []machinepb.Drain_Reason{reboot}, reboot, resuming},
		{"a", []machinepb.Drain_Reason{manual}, manual, resuming},
		{"b", []machinepb.Drain_Reason{reboot}, 0, 0},
		{"b", []machinepb.Drain_Reason{manual}, manual, drained},
		{"b", []machinepb.Drain_Reason{manual, reboot}, manual, drained},
	} {
		m := newShop(t).withMachines("a", "b")
		for _, reason := range c.reasons {
			m.ok(m.drain(c.machine, reason))
		}
		m.ok(m.lead(m.phaseDone(c.machine)))
		m.ok(m.as("", &commandpb.Recover{Epoch: "later", Node: &clusterpb.Node{Id: "n2", Name: "a"}}))
		m.wantDrain(c.machine, c.reason, c.phase)
		m.booted("b", "boot1") // The machines keep their tokens.
	}
}

func TestAtMostOneMachineHasADrain(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		m := newShop(withoutTwin{t}).withMachines("m0", "m1", "m2")
		m.withRunnerOn("m0")
		d := drawer{r, m}
		for range 40 {
			command := m.by(userToken, d.machines())
			d.setMachineCaller(command)
			if result := m.apply(command)[0]; result.GetError().GetKind() == errs.Internal {
				r.Fatalf("%v fails inside", command)
			}
			drains := 0
			for _, row := range m.store.Read().Machines() {
				drain := row.GetDrain()
				if drain != nil {
					drains++
				}
				rebootIsDue := drain.GetReason() == reboot && drain.GetPhase() != resuming
				if drains > 1 || rebootIsDue && drain.GetBootId() != row.GetFacts().GetBootId() {
					r.Fatalf("after %v, the machines are %v", command, m.store.Read().Machines())
				}
			}
		}
	})
}

// setMachineCaller lets the machine services and the leader send the commands that are theirs.
func (d drawer) setMachineCaller(command *commandpb.Command) {
	switch command.GetKind().(type) {
	case *commandpb.Command_MachineReport:
		command.TokenId = "m-" + d.id("m")
	case *commandpb.Command_MachineDrain:
		command.TokenId = pick(d, "drain's token", userToken, userToken, "m-m0")
	case *commandpb.Command_MachineProgress:
		command.Term = term
	}
}

func TestNoScheduledCommandStartsOnADrainedMachine(t *testing.T) {
	m := newShop(t).withMachines("b").serveSchedules("d", reportSpec(deploymentpb.Overlap_OVERLAP_ALLOW))
	m.ok(m.as(node1, &commandpb.InstanceAttach{Instance: &deploymentpb.Instance{
		Id: "i-d", DeploymentId: "d", NodeId: "n1", NodeBoot: "boot1", Generation: 2, Machine: "b", Phase: deploymentpb.Phase_PHASE_READY,
	}}))
	m.due("run")
	m.ok(m.drain("b", reboot))
	if _, obstacle := m.store.Read().RunInstances(m.store.Read().ScheduleRun("run")); obstacle != "machine b is being drained" {
		t.Errorf("the obstacle is %q", obstacle)
	}
	m.ok(m.do(&commandpb.MachineResume{Name: "b"}))
	m.ok(m.claim("run", "session"))
}
