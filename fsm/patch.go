package fsm

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// patchStart replaces the last round of patching with a new one.
func patchStart(o *op, c *commandpb.PatchStart) (*commandpb.Result, error) {
	if c.GetId() == "" || len(c.GetNames()) == 0 {
		return nil, errs.New(errs.Invalid, "a round of patching needs an ID and the names of machines")
	}
	if o.PatchRound().Runs() && o.PatchRound().GetRebootOnly() {
		return nil, errs.New(errs.Conflict, `machines are being rebooted already: `+
			`"waypoint machine patch" follows that, and "waypoint machine patch -cancel" ends it`)
	}
	if o.PatchRound().Runs() {
		return nil, errs.New(errs.Conflict, `machines are being patched already: `+
			`"waypoint machine patch" follows that, and "waypoint machine patch -cancel" ends it`)
	}
	rebootOnly := c.GetRebootOnly() && o.active(nodeVersion7)
	for _, name := range c.GetNames() {
		m, err := registeredMachine(o, name)
		if err != nil {
			return nil, err
		}
		if rebootOnly && m.GetFacts().GetBootId() == "" {
			return nil, errNeverReported(name)
		}
		if !rebootOnly && m.GetFacts().GetPackages() == nil {
			return nil, errs.New(errs.Conflict, "machine %s cannot be patched, which needs APT and release 0.4: "+
				`run "waypoint machine upgrade", or name only the other machines`, name)
		}
	}
	state.Put(o.WriteTx, &machinepb.PatchRound{
		Id:        c.GetId(),
		StartedAt: o.now,
		WindowEnd: c.GetWindowEnd(),
		Force:     c.GetForce(),
		Stage:     machinepb.PatchRound_STAGE_WAITING,
		StageAt:   o.now,
		Pending:   slices.Compact(slices.Sorted(slices.Values(c.GetNames()))),
		Failure:   o.PatchFailure(),

		RebootOnly: rebootOnly,
	})
	return done(c.GetId()), nil
}

// patchCancel lets a round begin no further machine. If no round runs, it forgets the failure of the last one.
func patchCancel(o *op, _ *commandpb.PatchCancel) (*commandpb.Result, error) {
	row := proto.CloneOf(o.PatchRound())
	if row == nil {
		return unchanged(), nil
	}
	row.Revision++
	row.Canceled = row.GetCanceled() || row.Runs() || row.GetError() != ""
	if !row.Runs() {
		row.Error = ""
		row.Failure = nil
	}
	state.Put(o.WriteTx, row)
	return done(row.GetId()), nil
}

// patchAdvance records the leader's next step in a round, together with what that means for the machine's drain.
func patchAdvance(o *op, c *commandpb.PatchAdvance) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	old, row := o.PatchRound(), proto.CloneOf(c.GetRound())
	if !old.Runs() || old.GetId() != row.GetId() || old.GetRevision() != row.GetRevision() {
		return nil, errs.New(errs.StaleAttempt, "the round of patching has changed in the meantime")
	}
	row.Revision++
	if row.GetStage() != old.GetStage() {
		row.StageAt = o.now
		if err := fitDrainToStage(o, row); err != nil {
			return nil, err
		}
	}
	state.Put(o.WriteTx, row)
	return done(row.GetId()), nil
}

// fitDrainToStage starts or changes the drain of the machine whose round enters a stage.
func fitDrainToStage(o *op, round *machinepb.PatchRound) error {
	if round.GetStage() == machinepb.PatchRound_STAGE_DRAINING {
		return drainForPatch(o, round)
	}
	m := proto.CloneOf(o.Machine(round.GetMachine()))
	drain := m.GetDrain()
	isOwn := drain.GetPatch() || (round.GetRebootOnly() && drain != nil && drain.GetId() == round.GetDrainId())
	if !isOwn || round.GetStage() == machinepb.PatchRound_STAGE_INSTALLING {
		return nil
	}
	movesBack := round.GetStage() == machinepb.PatchRound_STAGE_MOVING_BACK
	switch {
	case movesBack && drain.GetPhase() == drained:
		return errs.New(errs.StaleAttempt, "machine %s has been drained in the meantime", m.GetName())
	case round.Runs() && !movesBack: // The updates are installed, so the machine may reboot.
	case drain.Installs(), drain.GetStays():
		drain.Reason = forManual
		drain.Stays = false
	case drain.GetReason() == forReboot && drain.GetPhase() == draining:
		enterPhase(o, drain, resuming)
	}
	drain.Patch = false
	state.Put(o.WriteTx, m)
	return nil
}

// drainForPatch starts the drain of a round's machine. A machine that has failed before may be drained still.
func drainForPatch(o *op, round *machinepb.PatchRound) error {
	old, err := registeredMachine(o, round.GetMachine())
	if err != nil {
		return err
	}
	if holder := o.DrainBeforePatch(old.GetName()); holder != nil {
		return errs.New(errs.StaleAttempt, "machine %s %s", holder.GetName(), describeDrain(holder.GetDrain()))
	}
	if round.GetRebootOnly() && old.GetDrain() != nil {
		return errs.New(errs.StaleAttempt, "machine %s %s", old.GetName(), describeDrain(old.GetDrain()))
	}
	m := proto.CloneOf(old)
	m.Drain = &machinepb.Drain{
		Id:        round.GetDrainId(),
		Reason:    forReboot,
		Phase:     max(draining, old.GetDrain().GetPhase()),
		BootId:    old.GetFacts().GetBootId(),
		StartedAt: o.now,
		PhaseAt:   o.now,
		Force:     round.GetForce(),
		Patch:     !round.GetRebootOnly(),
	}
	m.Drain.Postponed = m.GetDrain().GetPhase() == draining && isPostponed(o, m)
	state.Put(o.WriteTx, m)
	return nil
}

// recoverPatchRound ends the round in a state from which the cluster is recovered.
func recoverPatchRound(o *op) {
	if row := proto.CloneOf(o.PatchRound()); row.Runs() {
		row.Stage = machinepb.PatchRound_STAGE_ENDED
		row.Canceled = true
		state.Put(o.WriteTx, row)
	}
}
