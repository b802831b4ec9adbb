package machine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"waypoint/api/machinepb"
	"waypoint/client/prepare"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/pace"
)

// rebootSettleLimit is how long the cluster may take after a machine has resumed until it can spare the next one.
const rebootSettleLimit = time.Minute

// rebootDirectly drains and reboots one pending machine after the other, without a round. That is how a single machine
// is rebooted, and several if the servers are older than release 0.5.
func (r *reboots) rebootDirectly(ctx context.Context) error {
	for len(r.pending) > 0 {
		if err := r.rebootNext(ctx); err != nil {
			return r.stopped(err)
		}
	}
	// The machine that was rebooted last writes to no volume now.
	if len(r.rebooted) > 1 || (r.opts.all && len(r.rebooted) > 0) {
		if err := r.spreadWriters(ctx); err != nil {
			return fmt.Errorf(`the machines have rebooted, but their volumes are not spread `+
				`(see "waypoint volume list"): %w`, err)
		}
	}
	return nil
}

// continueEarlier waits for a machine that an interrupted command has left to the cluster.
func (r *reboots) continueEarlier(ctx context.Context, machines []*machinepb.Status) error {
	for _, status := range machines {
		m := status.GetMachine()
		name := m.GetName()
		if !prepare.IsRebooting(m) {
			continue
		}
		isWanted := slices.Contains(r.pending, name)
		if isWanted && m.GetDrain().GetPhase() == machinepb.Drain_PHASE_DRAINING {
			return r.reboot(ctx, status) // Repeating the request lets -force reach the drain.
		}
		r.pending = slices.DeleteFunc(r.pending, func(other string) bool { return other == name })
		fmt.Fprintf(r.out, "%s: a reboot has begun already\n", name)
		return r.awaitReturn(ctx, status, m.GetDrain().GetBootId())
	}
	return nil
}

// checkPending refuses to begin if the command would have to stop halfway.
func (r *reboots) checkPending(ctx context.Context) error {
	if r.opts.force || len(r.pending) < 2 {
		return nil // The cluster checks each machine when its drain begins.
	}
	lines, err := r.blockers(ctx, r.pending)
	if len(lines) == 0 {
		return err
	}
	return errs.New(errs.Conflict, "these reboots would interrupt something:\n  %s\n"+
		`"waypoint machine check" says what helps, and -force accepts the interruption`, strings.Join(lines, "\n  "))
}

// rebootNext reboots one of the pending machines. It lists the machines again, because the leader may have changed.
func (r *reboots) rebootNext(ctx context.Context) error {
	machines, err := r.list(ctx)
	if err != nil {
		return err
	}
	status := nextToReboot(machines, r.pending)
	if status == nil {
		return errs.New(errs.NotFound, "machine %s was removed in the meantime", r.pending[0])
	}
	if len(r.rebooted) > 0 && !r.opts.force {
		r.awaitSpare(ctx, status.GetMachine().GetName())
	}
	return r.reboot(ctx, status)
}

// nextToReboot returns the pending machine that has been up the longest. The leader comes last, so that the cluster
// changes its leader only once. A machine that has the lock comes first, because no other machine can be drained.
func nextToReboot(machines []*machinepb.Status, pending []string) *machinepb.Status {
	machines = slices.DeleteFunc(slices.Clone(machines), func(s *machinepb.Status) bool {
		return !slices.Contains(pending, s.GetMachine().GetName())
	})
	if len(machines) == 0 {
		return nil
	}
	rank := func(s *machinepb.Status) int {
		switch {
		case s.GetMachine().GetDrain() != nil:
			return 0
		case slices.Contains(s.GetRoles(), "leader"):
			return 2
		}
		return 1
	}
	bootedAt := func(s *machinepb.Status) time.Time { return s.GetMachine().GetFacts().GetBootedAt().AsTime() }
	return slices.MinFunc(machines, func(a, b *machinepb.Status) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), bootedAt(a).Compare(bootedAt(b)))
	})
}

// awaitSpare waits a while for the check to allow a machine's drain. If the check does not, the drain says why.
func (r *reboots) awaitSpare(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, rebootSettleLimit)
	defer cancel()
	for range pace.Attempts(ctx, time.Second) {
		lines, err := r.blockers(ctx, []string{name})
		if err == nil && len(lines) == 0 {
			return
		}
	}
}

// reboot drains a machine for a reboot, and waits until the machine is back.
func (r *reboots) reboot(ctx context.Context, before *machinepb.Status) error {
	name := before.GetMachine().GetName()
	r.pending = slices.DeleteFunc(r.pending, func(other string) bool { return other == name })
	fmt.Fprintf(r.out, "%s: draining\n", name)
	req := &machinepb.DrainRequest{Name: name, Reason: machinepb.Drain_REASON_REBOOT, Force: r.opts.force}
	if err := r.drain(ctx, req); err != nil {
		if errs.Is(err, errs.Conflict) {
			r.pending = append(r.pending, name)
		}
		return err
	}
	return r.awaitReturn(ctx, before, before.GetMachine().GetFacts().GetBootId())
}

// awaitReturn waits until a machine has left a boot, and is as healthy as before.
func (r *reboots) awaitReturn(ctx context.Context, before *machinepb.Status, bootID string) error {
	name := before.GetMachine().GetName()
	ctx, cancel := r.phase(ctx)
	defer cancel()
	var staysDrained bool
	err := r.follower(name).Await(ctx, name, "is not back yet", func(m *machinepb.Machine) (bool, error) {
		drain := m.GetDrain()
		if m.GetFacts().GetBootId() == bootID {
			if drain == nil {
				return false, errs.New(errs.Conflict, "machine %s was resumed before it has rebooted", name)
			}
			return false, nil
		}
		isManual := drain.GetReason() == machinepb.Drain_REASON_MANUAL
		staysDrained = isManual && drain.GetPhase() == machinepb.Drain_PHASE_DRAINED
		return drain == nil || staysDrained, nil
	})
	if err == nil && !staysDrained && len(before.GetProblems()) == 0 {
		err = r.awaitHealthy(ctx, name)
	}
	if err != nil {
		return err
	}
	r.rebooted = append(r.rebooted, name)
	if staysDrained {
		fmt.Fprintf(r.out, "%s: rebooted, and still drained\n", name)
	} else {
		fmt.Fprintf(r.out, "%s: rebooted, and in service\n", name)
	}
	return nil
}

// awaitHealthy returns an error if "waypoint machine list" keeps showing problems of a machine.
func (r *reboots) awaitHealthy(ctx context.Context, name string) error {
	deadline := time.Now().Add(rebootSettleLimit)
	for range pace.Attempts(ctx, time.Second) {
		machines, err := r.list(ctx)
		if err != nil {
			return err
		}
		problems := prepare.StatusOfMachine(machines, name).GetProblems()
		if len(problems) == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return errs.New(errs.Conflict, "machine %s is back, but not healthy: %s",
				name, strings.Join(problems, "; "))
		}
	}
	return ctx.Err()
}

// stopped says how to go on after an error, and returns the error.
func (r *reboots) stopped(err error) error {
	nothingBegun := len(r.pending) == len(r.opts.names)
	if len(r.pending) == 0 || nothingBegun {
		return err
	}
	args := strings.Join(slices.Sorted(slices.Values(r.pending)), " ")
	if r.opts.force {
		args = "-force " + args
	}
	fmt.Fprintf(r.env.Stderr, "To go on with the other machines, run \"waypoint machine reboot %s\".\n",
		output.Escape(args))
	return err
}
