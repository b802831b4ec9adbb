package patch

import (
	"cmp"
	"context"
	"strings"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/internal/amount"
	"waypoint/internal/ids"
)

const (
	drainLimit = 30 * time.Minute
	// installLimit is longer than a machine service lets the package manager run.
	installLimit = time.Hour
	// returnLimit is longer than a machine that resumes waits for its data.
	returnLimit = 20 * time.Minute
	// trialPatience is how long a failed trial is repeated, because the swarm needs a while after a restart of Docker.
	trialPatience = time.Minute
)

// awaitDrain waits until the machine is drained. Nothing is installed yet, so a failure ends only this round.
func (s *step) awaitDrain() {
	name := s.round.GetMachine()
	drain := s.tx.Machine(name).GetDrain()
	switch {
	case drain.Installs():
		s.round.Stage = machinepb.PatchRound_STAGE_INSTALLING
	case !drain.GetPatch(), drain.GetReason() != machinepb.Drain_REASON_REBOOT,
		drain.GetPhase() != machinepb.Drain_PHASE_DRAINING:
		s.end("machine " + name + " was resumed or has restarted before it was patched")
	case s.lasts(drainLimit):
		s.end("machine " + name + " is not drained after " + amount.Span(drainLimit) + waitsFor(drain))
	}
}

// awaitInstallation lets the machine reboot once its new packages have passed a trial, while it is still drained.
func (s *step) awaitInstallation(ctx context.Context) {
	m := s.tx.Machine(s.round.GetMachine())
	packages := m.GetFacts().GetPackages()
	switch {
	case !m.GetDrain().Installs():
		s.fail(ctx, "it has gone off while it was installing updates")
	case packages.GetDrainId() != s.round.GetDrainId():
		if s.lasts(installLimit) {
			s.fail(ctx, "it has not installed its updates after "+amount.Span(installLimit))
		}
	case packages.GetInstallError() != "":
		s.fail(ctx, packages.GetInstallError())
	case s.passesTrial(ctx, packages.GetCheckedAt().AsTime()):
		s.round.Stage = machinepb.PatchRound_STAGE_REBOOTING
	}
}

// awaitReturn waits until the machine has its work back, or an admin keeps it drained in its new boot.
func (s *step) awaitReturn(ctx context.Context) {
	drain := s.tx.Machine(s.round.GetMachine()).GetDrain()
	switch {
	case drain == nil, drain.GetReason() == machinepb.Drain_REASON_MANUAL:
		s.round.Stage = machinepb.PatchRound_STAGE_TRIAL
	case s.lasts(returnLimit):
		s.fail(ctx, "it is not back after "+amount.Span(returnLimit)+waitsFor(drain))
	}
}

// finishMachine runs the trial with the new kernel, and with the machine in the swarm's networks.
func (s *step) finishMachine(ctx context.Context) {
	r := s.round
	if !s.passesTrial(ctx, r.GetStageAt().AsTime()) {
		return
	}
	failed := r.GetFailure().GetMachine()
	if failed == r.GetMachine() || s.tx.Machine(failed) == nil {
		r.Failure = nil
	}
	r.Patched = append(r.Patched, r.GetMachine())
	r.Machine = ""
	r.DrainId = ""
	r.Stage = machinepb.PatchRound_STAGE_WAITING
}

// passesTrial runs the trial, and fails the round if the machine has had enough time since its last change.
func (s *step) passesTrial(ctx context.Context, changedAt time.Time) bool {
	err := s.Trial(ctx, s.round.GetMachine())
	if err != nil && (s.now.Sub(changedAt) > trialPatience || s.lasts(installLimit)) {
		s.fail(ctx, "the trial has failed: "+err.Error())
	}
	return err == nil
}

// fail ends the round at a machine that updates may have broken. The state machine keeps a machine drained that has
// not rebooted. Any other one is drained again, unless that would interrupt something.
func (s *step) fail(ctx context.Context, reason string) {
	name := s.round.GetMachine()
	s.end("machine " + name + ": " + reason)
	s.round.Failure = &machinepb.PatchFailure{Machine: name, Reason: s.round.GetError()}
	if s.tx.Machine(name).GetDrain().GetPatch() {
		return
	}
	cluster, err := s.List(ctx, &machinepb.ListRequest{Check: true})
	if err == nil && interruption(cluster.GetCheck(), name) == "" {
		drain := &commandpb.MachineDrain{Name: name, Id: ids.New(), Reason: machinepb.Drain_REASON_MANUAL}
		s.commands = append(s.commands, &commandpb.Command_MachineDrain{MachineDrain: drain})
	}
}

func waitsFor(drain *machinepb.Drain) string {
	return ": waiting for " + cmp.Or(strings.Join(drain.GetWaiting(), "; for "), "the machine")
}
