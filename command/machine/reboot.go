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
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/internal/pace"
)

// rebootSettleLimit is how long the cluster may take after a machine has resumed until it can spare the next one.
const rebootSettleLimit = time.Minute

const rebootHelp = `It drains each machine, reboots it, and waits until it has its work back before it begins with the
next one. The leader comes last. It refuses to begin if something would stop, and it stops at the first machine that
does not come back healthy. A machine that was drained before stays drained. With -all or several names, it ends by
spreading the volumes with copies over the machines, with as few moves as it can.

If the command is interrupted, the cluster finishes the current machine, and no other machine is rebooted. The command
then says how to go on. Without -timeout, it waits up to 10 minutes for a drain, and as long for a machine to return.`

// rebootOptions are the flags and arguments of "machine reboot".
type rebootOptions struct {
	names    []string
	all      bool
	required bool
	force    bool
}

// RebootCommand returns the command "machine reboot".
func RebootCommand() *cli.Command {
	f := cli.NewFlags()
	var opts rebootOptions
	f.Bool(&opts.all, "all", "reboot all machines, one after the other")
	f.Bool(&opts.required, "required", "skip the machines that have no new kernel and do not ask for a reboot")
	f.Bool(&opts.force, "force", forceUsage)
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Reboot machines without an outage",
		Args:     "NAME...|-all",
		Help:     rebootHelp,
		Examples: `waypoint machine reboot b
			waypoint machine reboot -all
			waypoint machine reboot -all -required`,
		Flags:    f,
		Complete: completeMachines(f),
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			if opts.all == (len(args) > 0) {
				return cli.Usagef("give either the names of machines or -all")
			}
			opts.names = args
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				r := &reboots{drainSession: newDrainSession(env, conn, cc), opts: opts}
				return r.run(ctx)
			})
		},
	}
}

// reboots is one run of "machine reboot".
type reboots struct {
	*drainSession
	opts     rebootOptions
	pending  []string // the machines whose drains have not begun
	rebooted []string
}

func (r *reboots) run(ctx context.Context) error {
	machines, err := r.list(ctx)
	if err != nil {
		return err
	}
	r.pending, err = r.opts.choose(machines)
	if err != nil {
		return err
	}
	if err := r.continueEarlier(ctx, machines); err != nil {
		return r.stopped(err)
	}
	if err := r.checkPending(ctx); err != nil {
		return err
	}
	for len(r.pending) > 0 {
		if err := r.rebootNext(ctx); err != nil {
			return r.stopped(err)
		}
	}
	// The machine that was rebooted last writes to no volume now.
	isSeries := len(r.rebooted) > 1 || (r.opts.all && len(r.rebooted) > 0)
	if isSeries {
		if err := r.spreadWriters(ctx); err != nil {
			return fmt.Errorf(`the machines have rebooted, but their volumes are not spread `+
				`(see "waypoint volume list"): %w`, err)
		}
	}
	return r.showResult(ctx)
}

// choose returns the names of the machines to reboot, or an error if one of them cannot be rebooted.
func (o rebootOptions) choose(machines []*machinepb.Status) (chosen []string, err error) {
	names := slices.Compact(slices.Sorted(slices.Values(o.names)))
	for _, status := range machines {
		// A runner that only builds, such as that of a CI job, does not make a machine of the cluster.
		if o.all && (status.GetRegistered() || len(status.GetRoles()) > 0) {
			names = append(names, status.GetMachine().GetName())
		}
	}
	for _, name := range names {
		status := prepare.StatusOfMachine(machines, name)
		if o.required && status.GetRegistered() && !status.GetMachine().GetFacts().GetRebootRequired() {
			continue
		}
		if err := prepare.CheckReboot(name, status); err != nil {
			return nil, err
		}
		chosen = append(chosen, name)
	}
	return chosen, nil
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

// showResult prints how many machines were rebooted, or these machines as JSON.
func (r *reboots) showResult(ctx context.Context) error {
	if !r.conn.JSON {
		if len(r.rebooted) == 0 {
			_, err := fmt.Fprintln(r.out, "No machine needs a reboot.")
			return err
		}
		_, err := fmt.Fprintf(r.out, "Rebooted %s.\n", amount.Count(len(r.rebooted), "machine"))
		return err
	}
	machines, err := r.list(ctx)
	if err != nil {
		return err
	}
	skipped := func(s *machinepb.Status) bool { return !slices.Contains(r.rebooted, s.GetMachine().GetName()) }
	return output.Message(r.env.Stdout, &machinepb.ListResponse{Machines: slices.DeleteFunc(machines, skipped)})
}
