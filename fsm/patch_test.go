package fsm_test

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
)

// newPatching has the round "round" for the machines a and b. The machine "old" cannot be patched.
func newPatching(t *testing.T) *machine {
	m := newShop(t).withMachines("a", "b", "old")
	for _, name := range []string{"a", "b"} {
		facts := &machinepb.Facts{BootId: "boot1", Packages: &machinepb.Packages{Updates: 1}}
		m.ok(m.as("m-"+name, &commandpb.MachineReport{Facts: facts}))
	}
	m.refused(errs.Conflict, m.do(&commandpb.PatchStart{Id: "round", Names: []string{"a", "old"}}))
	m.refused(errs.NotFound, m.do(&commandpb.PatchStart{Id: "round", Names: []string{"a", "unknown"}}))
	m.ok(m.do(&commandpb.PatchStart{Id: "round", Names: []string{"b", "a", "b"}}), "round")
	return m
}

// patchStep is the leader's command that takes the round to a stage on machine a.
func (m *machine) patchStep(stage machinepb.PatchRound_Stage) *commandpb.PatchAdvance {
	round := proto.CloneOf(m.store.Read().PatchRound())
	round.Stage, round.Machine, round.DrainId = stage, "a", "drain"
	return &commandpb.PatchAdvance{Round: round}
}

func TestOneRoundOfPatchingRunsAtATime(t *testing.T) {
	m := newPatching(t)
	if round := m.store.Read().PatchRound(); !round.Runs() || !slices.Equal(round.GetPending(), []string{"a", "b"}) {
		t.Errorf("the round is %v", round)
	}
	next := &commandpb.PatchStart{Id: "next", Names: []string{"b"}}
	m.refused(errs.Conflict, m.do(next))
	m.ok(m.lead(m.patchStep(machinepb.PatchRound_STAGE_ENDED)))
	m.ok(m.do(next), "next")
}

func TestACanceledRoundBeginsNoMachineThatTheLeaderHadChosen(t *testing.T) {
	m := newPatching(t)
	chosen := m.patchStep(machinepb.PatchRound_STAGE_DRAINING)
	m.ok(m.do(&commandpb.PatchCancel{}), "round")
	m.refused(errs.StaleAttempt, m.lead(chosen))
	if round, drain := m.store.Read().PatchRound(), m.drainOf("a"); !round.GetCanceled() || drain != nil {
		t.Errorf("the round is %v, and the drain %v", round, drain)
	}
}

func TestPatchingWaitsForOtherDrainsAndHoldsTheRebootBackWhileItInstalls(t *testing.T) {
	m := newPatching(t)
	m.ok(m.drain("b", manual))
	m.refused(errs.StaleAttempt, m.lead(m.patchStep(machinepb.PatchRound_STAGE_DRAINING)))
	m.ok(m.do(&commandpb.MachineResume{Name: "b"}))
	m.ok(m.lead(m.phaseDone("b")))

	m.refused(errs.PermissionDenied, m.do(m.patchStep(machinepb.PatchRound_STAGE_DRAINING)))
	m.ok(m.lead(m.patchStep(machinepb.PatchRound_STAGE_DRAINING)))
	m.wantDrain("a", reboot, draining)
	m.ok(m.lead(m.phaseDone("a")))
	m.ok(m.lead(m.patchStep(machinepb.PatchRound_STAGE_INSTALLING)))
	if drain := m.drainOf("a"); !drain.Installs() {
		t.Errorf("during the installation, the drain is %v", drain)
	}
	m.ok(m.lead(m.patchStep(machinepb.PatchRound_STAGE_REBOOTING)))
	m.wantDrain("a", reboot, drained)
	if drain := m.drainOf("a"); drain.GetPatch() {
		t.Errorf("after the installation, the drain is %v", drain)
	}
}

func TestAFailedInstallationLeavesItsMachineDrainedAndIsRememberedUntilACancel(t *testing.T) {
	m := newPatching(t)
	m.ok(m.lead(m.patchStep(machinepb.PatchRound_STAGE_DRAINING)))
	m.ok(m.lead(m.phaseDone("a")))
	m.ok(m.lead(m.patchStep(machinepb.PatchRound_STAGE_INSTALLING)))
	failed := m.patchStep(machinepb.PatchRound_STAGE_ENDED)
	failed.Round.Error, failed.Round.Failure = "dpkg failed", &machinepb.PatchFailure{Machine: "a"}
	m.ok(m.lead(failed))
	m.wantDrain("a", manual, drained)

	m.ok(m.do(&commandpb.PatchStart{Id: "again", Names: []string{"a"}}))
	m.ok(m.lead(m.patchStep(machinepb.PatchRound_STAGE_DRAINING)))
	m.wantDrain("a", reboot, drained)
	m.ok(m.lead(m.patchStep(machinepb.PatchRound_STAGE_ENDED)))
	if failure := m.store.Read().PatchFailure(); failure.GetMachine() != "a" {
		t.Errorf("after another round, the failure is %v", failure)
	}
	m.ok(m.do(&commandpb.PatchCancel{}))
	if failure := m.store.Read().PatchFailure(); failure != nil {
		t.Errorf("after the cancel, the failure is %v", failure)
	}
}
