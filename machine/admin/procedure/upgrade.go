package procedure

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/versionpb"
	"waypoint/client/prepare"
	"waypoint/errs"
	"waypoint/internal/task"
	"waypoint/machine/admin/lifecycle"
	"waypoint/machine/admin/programs"
	"waypoint/machine/admin/setup"
	"waypoint/protocol/upgrade"
)

// restartLimit is how long the check waits for the restarts that an interrupted run has begun.
const restartLimit = 20 * time.Second

// upgrader upgrades the machines of a cluster, or takes them back.
type upgrader struct {
	session *Session
	hosts   map[string]*setup.Host // by the name of the machine
	target  *versionpb.Build
}

// Upgrade installs the programs of a source on all machines, one after the other. If a machine is worse off afterward,
// all go back. Release is that of the programs, or "" if only they can tell.
func Upgrade(ctx context.Context, s *Session, source *programs.Source, release string) (*Result, error) {
	u := &upgrader{session: s}
	c, err := u.begin(ctx)
	if err != nil {
		return nil, err
	}
	if err := refuseOlder(c, release); err != nil {
		return nil, err
	}
	if err := u.connectAll(ctx, c); err != nil {
		return nil, err
	}
	if err := u.stage(ctx, source); err != nil {
		return nil, err
	}
	release = u.target.GetRelease()
	if err := refuseOlder(c, release); err != nil {
		return nil, err
	}

	u.session.Progress("", "checking the upgrade to "+release)
	c, err = u.session.awaitCluster(ctx, restartLimit, func(c *lifecycle.Cluster) string { return u.obstacle(ctx, c) })
	if err != nil {
		return nil, fmt.Errorf("no upgrade to %s: %w\nNothing was changed", release, err)
	}
	plan, err := lifecycle.PlanUpgrade(c, u.target)
	if err != nil {
		return nil, err
	}
	summary, err := u.confirm(ctx, c, plan)
	if err != nil {
		return nil, err
	}

	u.installBuilders(ctx)
	if len(plan) == 0 {
		return u.session.result(summary, fmt.Sprintf("All machines run %s already.", release)+u.whatIsLeft(ctx)), nil
	}
	if err := u.saveSnapshot(ctx, c); err != nil {
		return nil, fmt.Errorf("%w\nNothing was changed", err)
	}
	if err := u.upgradeAll(ctx, c, plan); err != nil {
		return nil, err
	}
	result := fmt.Sprintf(`All machines run %s. Upgrade "waypoint" on your colleagues' computers and in CI too.`, release)
	return u.session.result(summary, result+u.whatIsLeft(ctx)), nil
}

// begin reads the cluster, and lets further calls use all its servers, so that they go on while any one restarts.
func (u *upgrader) begin(ctx context.Context) (*lifecycle.Cluster, error) {
	c, err := u.session.readMachines(ctx)
	if err != nil {
		return nil, err
	}
	return c, u.session.Cluster.Redial(func(addrs []string) []string { return c.ServerAddrs(addrs, nil) })
}

// refuseOlder refuses programs of an earlier release than the cluster's. It accepts an empty release.
func refuseOlder(c *lifecycle.Cluster, release string) error {
	machine, runs := lifecycle.NewerThan(c, release)
	if release == "" || machine == "" {
		return nil
	}
	return errs.New(errs.Conflict, "the programs are of release %s, which is older than %s on machine %s: "+
		"install a newer release on this computer, or name one with -from. To go back, add -undo", release, runs, machine)
}

// confirm shows the plan and asks the user, unless there is nothing to do.
func (u *upgrader) confirm(ctx context.Context, c *lifecycle.Cluster, plan []lifecycle.Upgrade) (lifecycle.Summary, error) {
	summary := lifecycle.DescribeUpgrade(c, plan, u.target.GetRelease())
	for _, name := range u.lackingBuilder() {
		step := fmt.Sprintf("Install %s on %s.", u.hosts[name].System.BuilderPackages(), name)
		summary.Steps = slices.Insert(summary.Steps, 0, step)
	}

	switch {
	case len(plan) > 0:
		return summary, u.session.Confirm(ctx, summary, fmt.Sprintf("Upgrade to %s?", u.target.GetRelease()))
	case len(summary.Steps) > 0:
		return summary, u.session.Confirm(ctx, summary, "Install Docker's plugin buildx?")
	}
	return summary, nil
}

// saveSnapshot saves the cluster's state on this computer.
func (u *upgrader) saveSnapshot(ctx context.Context, c *lifecycle.Cluster) error {
	local, clusterID, err := u.session.openLocal(ctx)
	if err != nil {
		return err
	}
	path, err := local.SnapshotPath(clusterID)
	if err != nil {
		return fmt.Errorf("save a snapshot: %w", err)
	}

	// The snapshot of an interrupted run is better than one that the new release has had its hands on.
	isUpgraded := func(m *clusterpb.Member) bool { return lifecycle.SameBuild(m.GetNode().GetBuild(), u.target) }
	if _, err := os.Stat(path); err == nil && slices.ContainsFunc(c.Members, isUpgraded) {
		return nil
	}
	u.session.Progress("", "saving a snapshot to "+path)
	return u.session.Cluster.SaveSnapshot(ctx, path)
}

// upgradeAll makes the plan again after each machine, because another server may lead by then.
func (u *upgrader) upgradeAll(ctx context.Context, c *lifecycle.Cluster, plan []lifecycle.Upgrade) error {
	for len(plan) > 0 {
		step := plan[0]
		err := u.upgradeOne(ctx, c, step)
		if harm, isHarm := errors.AsType[harmError](err); isHarm && ctx.Err() == nil {
			return u.undoAfter(ctx, step, harm)
		}
		if err != nil {
			return unfinished(fmt.Errorf("upgrade %s: %w", step.Machine.GetName(), err))
		}

		if c, plan, err = u.replan(ctx); err != nil {
			return unfinished(err)
		}
	}
	return nil
}

// replan returns the cluster as it is now, and the machines that do not run the target.
func (u *upgrader) replan(ctx context.Context) (*lifecycle.Cluster, []lifecycle.Upgrade, error) {
	c, err := u.session.awaitCluster(ctx, healthLimit, func(*lifecycle.Cluster) string { return "" })
	if err != nil {
		return nil, nil, err
	}
	plan, err := lifecycle.PlanUpgrade(c, u.target)
	return c, plan, err
}

// whatIsLeft returns paragraphs about the probation, and about the apps and databases with programs of an earlier release.
func (u *upgrader) whatIsLeft(ctx context.Context) (text string) {
	components, err := clusterpb.NewClusterClient(u.session.Cluster).Components(ctx, &clusterpb.ComponentsRequest{})
	if err != nil {
		return fmt.Sprintf("\n\nIt is not known which apps and databases still run older programs: %v. Repeat the command to see.", err)
	}

	renew := "To renew them,"
	if p := upgrade.ProbationOfMembers(components.GetMembers(), components.GetActiveNodeVersion()); p != nil {
		renew = "To renew them, wait until the upgrade is finalized. Then" // Deployments lack the new checks until then.
		text = "\n\n" + p.String() + "\n" +
			"  waypoint machine upgrade -undo      # goes back\n" +
			"  waypoint operator upgrade hold      # keeps the way back open\n" +
			"  waypoint operator upgrade finalize  # closes it now"
	}
	if lines := lifecycle.OldPrograms(components.GetInstances(), u.target); len(lines) > 0 {
		text += "\n\nThese apps and databases still run the entrypoint and the supervisor of an earlier release. " +
			renew + " run each command in its project's directory:\n  " + strings.Join(lines, "\n  ")
	}
	return text
}

// lackingBuilder returns the machines whose runners cannot build a Dockerfile. Release 0.3 has left Ubuntu that way.
func (u *upgrader) lackingBuilder() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(u.hosts)), func(name string) bool {
		system := u.hosts[name].System
		return !system.Runner.Enabled || system.BuilderPackages() == ""
	})
}

// installBuilders lets all runners build. A failure is left to the user, because the upgrade does not depend on it.
func (u *upgrader) installBuilders(ctx context.Context) {
	for _, name := range u.lackingBuilder() {
		h := u.hosts[name]
		u.session.Progress(name, "preparing Docker for builds")
		if err := h.InstallBuilder(ctx); err != nil {
			u.session.todos = append(u.session.todos, &lifecycle.Todo{
				Text:     fmt.Sprintf("%s: %v. On that machine, run:", name, err),
				Commands: []string{"apt-get install " + h.System.BuilderPackages()},
			})
		}
	}
}

// connectAll connects to all machines.
func (u *upgrader) connectAll(ctx context.Context, c *lifecycle.Cluster) error {
	all, err := lifecycle.PlanUpgrade(c, nil) // No machine runs this target.
	if err != nil {
		return err
	}

	u.hosts = map[string]*setup.Host{}
	var failures []error
	for _, step := range all {
		name := step.Machine.GetName()
		h, err := u.session.connect(ctx, step.Machine.GetSsh())
		if err == nil && !isMachine(h.System, step.Machine) {
			err = errs.New(errs.Conflict, `%s leads to another system than machine %s: `+
				`correct your ssh configuration, or use "waypoint machine replace"`, step.Machine.GetSsh(), name)
		}
		u.hosts[name] = h
		failures = append(failures, err)
	}
	if err := errors.Join(failures...); err != nil {
		return fmt.Errorf("%w\nNothing was changed", err)
	}
	return nil
}

// stage copies the programs to a temporary directory on each machine, and sets the target.
func (u *upgrader) stage(ctx context.Context, source *programs.Source) error {
	names := slices.Sorted(maps.Keys(u.hosts))
	builds := make([]*versionpb.Build, len(names))
	failures := make([]error, len(names))
	var copying task.WaitGroup
	for i, name := range names {
		u.session.Progress(name, "copying the programs")
		copying.Go(func() {
			var err error
			if builds[i], err = u.hosts[name].Stage(ctx, source); err != nil {
				failures[i] = fmt.Errorf("%s: %w", name, err)
			}
		})
	}
	copying.Wait()
	if err := errors.Join(failures...); err != nil {
		return fmt.Errorf("%w\nNothing was changed", err)
	}

	u.target = builds[0]
	if slices.ContainsFunc(builds, func(b *versionpb.Build) bool { return !lifecycle.SameBuild(b, u.target) }) {
		return errs.New(errs.Invalid, "the programs for the machines' CPUs differ: pass one release to -from")
	}
	return nil
}

// obstacle says why the upgrade cannot begin, or returns "": it would cut something off, or a machine is not healthy.
func (u *upgrader) obstacle(ctx context.Context, c *lifecycle.Cluster) string {
	components, err := clusterpb.NewClusterClient(u.session.Cluster).Components(ctx, &clusterpb.ComponentsRequest{})
	if err != nil {
		return "the servers do not say what they talk to: " + err.Error()
	}
	assessment := prepare.AssessUpgrade(ctx, u.session.Cluster, u.target, components)
	if assessment.Result != upgrade.Safe {
		return `"waypoint operator upgrade check" says: ` + assessment.Answer
	}
	for _, status := range c.Machines {
		name := status.GetMachine().GetName()
		h := u.hosts[name]
		if h != nil && h.System.Runner.Enabled && c.Runner(name) == nil {
			return fmt.Sprintf(`the runner of %s is not connected: see "journalctl -u waypoint-runner" there`, name)
		}
	}
	return ""
}
