package procedure

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"waypoint/api/clusterpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/internal/release"
	"waypoint/machine/admin/lifecycle"
	"waypoint/machine/admin/programs"
	"waypoint/machine/admin/setup"
	"waypoint/protocol/upgrade"
)

// This file takes machines back to the programs from before an upgrade.

// undoer is an upgrader whose target is those programs.
type undoer struct {
	upgrader
	// isStaged means that the programs were copied to the machines, instead of being those that each has kept.
	isStaged bool
}

// UndoUpgrade takes all machines back, one after the other. If source is nil, each gets the programs that it has kept.
func UndoUpgrade(ctx context.Context, s *Session, source *programs.Source) (*Result, error) {
	u := &undoer{upgrader: upgrader{session: s}, isStaged: source != nil}
	c, err := u.begin(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w\nIf no server runs, run %s/restore as root on each machine", err, setup.PreviousDir)
	}
	if err := u.connectAll(ctx, c); err != nil {
		return nil, err
	}
	if u.isStaged {
		err = u.stage(ctx, source)
	} else {
		err = u.findTarget(ctx)
	}
	if err != nil {
		return nil, err
	}

	plan, err := lifecycle.PlanUpgrade(c, u.target)
	if err != nil {
		return nil, err
	}
	probation, err := u.check(ctx, plan)
	if err != nil {
		return nil, fmt.Errorf("cannot go back to %s: %w\nNothing was changed", u.target.GetRelease(), err)
	}
	summary := lifecycle.DescribeUpgrade(c, plan, u.target.GetRelease())
	if len(plan) == 0 {
		return u.session.result(summary, fmt.Sprintf("There is nothing to undo: all machines run %s.", u.target.GetRelease())), nil
	}
	if err := u.session.Confirm(ctx, summary, fmt.Sprintf("Go back to %s?", u.target.GetRelease())); err != nil {
		return nil, err
	}

	// The day may be nearly over. Once one server is back, the cluster no longer finalizes the upgrade anyway.
	if probation.AllowsBack(u.target) && len(probation.Waiting) == 0 {
		if _, err := clusterpb.NewClusterClient(u.session.Cluster).HoldUpgrade(ctx, &clusterpb.HoldUpgradeRequest{}); err != nil {
			return nil, unfinished(fmt.Errorf("hold the upgrade: %w", err))
		}
	}
	if err := u.undoAll(ctx); err != nil {
		return nil, unfinished(err)
	}
	return u.session.result(summary, fmt.Sprintf("All machines run %s again.", u.target.GetRelease())), nil
}

// findTarget sets the target to the programs that a machine has kept last. The others may not have had that upgrade.
func (u *undoer) findTarget(ctx context.Context) error {
	var newest setup.Previous
	for _, name := range slices.Sorted(maps.Keys(u.hosts)) {
		kept, err := u.hosts[name].Previous(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if kept.KeptAt.After(newest.KeptAt) {
			newest = kept
		}
	}

	if newest.Build == nil {
		return errs.New(errs.NotFound, "no machine has kept programs from before an upgrade: name them with -from")
	}
	u.target = newest.Build
	return nil
}

// check returns why the machines of a plan cannot go back, or else the probation, which may be nil.
func (u *undoer) check(ctx context.Context, plan []lifecycle.Upgrade) (*upgrade.Probation, error) {
	components, err := clusterpb.NewClusterClient(u.session.Cluster).Components(ctx, &clusterpb.ComponentsRequest{})
	if err != nil {
		return nil, fmt.Errorf("list what the servers talk to: %w", err)
	}

	// What cannot be known, such as the callers of a server that has crashed, must not close the way back.
	assessment := upgrade.Assess(u.target, components)
	if assessment.Result == upgrade.Unsafe {
		return nil, errs.New(errs.Conflict, `"waypoint operator upgrade check" says: %s`, assessment.Answer)
	}

	for _, step := range plan {
		name := step.Machine.GetName()
		if release.IsOlder(step.From, u.target.GetRelease()) {
			return nil, errs.New(errs.Conflict, "machine %s runs the older release %s, so that would be an upgrade", name, step.From)
		}
		if err := u.checkKept(ctx, name); err != nil {
			return nil, err
		}
	}
	return assessment.Probation, nil
}

// checkKept returns an error if a machine needs the target, and has not kept it.
func (u *undoer) checkKept(ctx context.Context, name string) error {
	h := u.hosts[name]
	if u.isStaged || lifecycle.SameBuild(h.System.Build, u.target) {
		return nil
	}

	kept, err := h.Previous(ctx)
	if err == nil && !lifecycle.SameBuild(kept.Build, u.target) {
		err = errs.New(errs.NotFound, "machine %s has not kept the programs of %s: name them with -from", name, u.target.GetRelease())
	}
	return err
}

// undoAfter takes all machines back, because the upgrade has harmed one. It returns the error of the upgrade.
func (u *upgrader) undoAfter(ctx context.Context, step lifecycle.Upgrade, harm harmError) error {
	name := step.Machine.GetName()
	u.session.Progress(name, fmt.Sprintf("going back, because it is worse off with %s: %v", u.target.GetRelease(), harm))
	failure := fmt.Sprintf("the upgrade to %s has failed on %s: %v", u.target.GetRelease(), name, harm)

	back := &undoer{upgrader: *u}
	err := back.undoHarmed(ctx, step)
	if err == nil {
		err = back.undoAll(ctx)
	}
	if err != nil {
		return fmt.Errorf("%s\n\nGoing back has failed too: %w\nRun \"waypoint machine upgrade -undo\" to go on from here", failure, err)
	}
	return errs.New(errs.Conflict, "%s\n\nThe upgrade was undone: all machines run %s again, with all their data",
		failure, back.target.GetRelease())
}

// undoHarmed sets the target to what a harmed machine has kept, and takes that machine back. It is first, because the
// cluster may not answer without it, and may never have heard of its new programs.
func (u *undoer) undoHarmed(ctx context.Context, step lifecycle.Upgrade) error {
	name := step.Machine.GetName()
	kept, err := u.hosts[name].Previous(ctx)
	if err != nil {
		return err
	}

	// If somebody has installed the new programs by hand, the kept ones are of the upgrade before.
	if kept.Build == nil || (!step.Unfinished && kept.Build.GetRelease() != step.From) {
		return errs.New(errs.NotFound, "machine %s has not kept its previous programs: name them with -from", name)
	}
	u.target = kept.Build

	u.passLeadership(ctx)
	// Without an answer, there is nothing that a drain could protect.
	if c, err := u.session.readMachines(ctx); err == nil {
		if err := u.ensureDrained(ctx, c, name); err != nil {
			return err
		}
	}
	return u.restore(ctx, step)
}

// undoAll takes back the machines that do not run the target.
func (u *undoer) undoAll(ctx context.Context) error {
	for {
		// The old programs should not depend on a leader that is suspect.
		u.passLeadership(ctx)
		c, plan, err := u.replan(ctx)
		if err != nil || len(plan) == 0 {
			return err
		}

		name := plan[0].Machine.GetName()
		err = u.checkKept(ctx, name)
		if err == nil {
			err = u.ensureDrained(ctx, c, name)
		}
		if err == nil {
			err = u.restore(ctx, plan[0])
		}
		if err != nil {
			return fmt.Errorf("take %s back: %w", name, err)
		}
	}
}

// ensureDrained drains a machine, unless the upgrade has done that already.
func (u *undoer) ensureDrained(ctx context.Context, c *lifecycle.Cluster, name string) error {
	if c.Machine(name).GetMachine().GetDrain().GetPhase() == machinepb.Drain_PHASE_DRAINED {
		return nil
	}
	return u.drain(ctx, c, name)
}

// restore gives a drained machine the target, and puts it back into service.
func (u *undoer) restore(ctx context.Context, step lifecycle.Upgrade) error {
	name := step.Machine.GetName()
	u.session.Progress(name, "going back to "+u.target.GetRelease())
	if err := u.putBack(ctx, u.hosts[name]); err != nil {
		return err
	}

	c, err := u.awaitHealthy(ctx, step.WithoutDatabases())
	if err != nil {
		return err
	}
	if err := u.resume(ctx, c, name); err != nil {
		return err
	}
	u.session.Progress(name, "runs "+u.target.GetRelease())
	return nil
}

// putBack installs the target and restarts the services.
func (u *undoer) putBack(ctx context.Context, h *setup.Host) error {
	// What the machine has kept may be of the upgrade before, if this one has not got as far as to install anything.
	if !u.isStaged && !lifecycle.SameBuild(h.System.Build, u.target) {
		return h.GoBack(ctx)
	}

	if err := h.DisarmGuard(ctx); err != nil {
		return err
	}
	if u.isStaged {
		if err := h.Install(ctx); err != nil {
			return err
		}
	}
	return h.Restart(ctx)
}
