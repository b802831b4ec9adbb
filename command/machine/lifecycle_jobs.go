package machine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"waypoint/api/databasepb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/database/members"
	"waypoint/errs"
	"waypoint/machine/admin/lifecycle"
)

// job runs a job on the cluster, and shows it.
func (r *lifecycleRun) job(ctx context.Context, spec *jobpb.Spec) error {
	env := *r.env
	env.Stdout = r.text()
	return r.runJob(ctx, &env, r.cc, spec)
}

// jobOn runs a job on the runner of a machine. It names the runner itself, which therefore takes the job even while its
// machine is drained.
func (r *lifecycleRun) jobOn(ctx context.Context, host string, spec *jobpb.Spec) error {
	c, err := r.awaitCluster(ctx, healthLimit, func(c *lifecycle.Cluster) string {
		if c.Runner(host) == nil {
			return "no runner is connected on " + host
		}
		return ""
	})
	if err != nil {
		return err
	}
	spec.Target = &jobpb.Target{RunnerId: c.Runner(host).GetId(), Host: host}
	return r.job(ctx, spec)
}

// awaitManager returns when a runner on none of the named machines manages the swarm.
func (r *lifecycleRun) awaitManager(ctx context.Context, except ...string) (host string, err error) {
	c, err := r.awaitCluster(ctx, healthLimit, func(c *lifecycle.Cluster) string {
		if c.Manager(except...) == nil {
			return `no runner manages the swarm: see "waypoint runner list" and "waypoint job list -all"`
		}
		return ""
	})
	return c.Manager(except...).GetHost(), err
}

// expel removes a machine that is down, or that has left, from the swarm. That also marks its volumes as missing.
func (r *lifecycleRun) expel(ctx context.Context, name string, leaving []string) error {
	manager, err := r.awaitManager(ctx, leaving...)
	if err != nil {
		return err
	}
	spec := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_SWARM, LostMachine: name, Force: true}
	return r.jobOn(ctx, manager, spec)
}

// forget takes a machine out of the private network, and revokes its tokens.
func (r *lifecycleRun) forget(ctx context.Context, name string) error {
	r.progress(name, "revoking its tokens")
	_, err := machinepb.NewMachineServiceClient(r.cc).Remove(ctx, &machinepb.RemoveRequest{Name: name})
	if err != nil {
		return fmt.Errorf("remove machine %s: %w", name, err)
	}
	local, clusterID, err := r.openLocal(ctx)
	if err != nil {
		return err
	}
	return local.Forget(clusterID, name)
}

// moveVolume restores a volume on another machine, after a last backup if the plan has one.
func (r *lifecycleRun) moveVolume(ctx context.Context, move lifecycle.Move) error {
	ref := lifecycle.VolumeRef(move.Volume)
	newSpec := func(operation jobpb.Operation) *jobpb.Spec {
		return &jobpb.Spec{
			Operation: operation, Project: ref.GetProject(), Workspace: ref.GetWorkspace(), Volume: ref.GetApp(),
		}
	}
	if move.BackupAt == nil {
		backup := newSpec(jobpb.Operation_OPERATION_VOLUME_BACKUP)
		backup.App = move.Volume.GetBackups().GetApp().GetApp()
		if err := r.jobOn(ctx, move.Volume.GetVolume().Agent(), backup); err != nil {
			return err
		}
	}
	target, err := r.targetOf(ctx, move)
	if err != nil {
		return err
	}
	restore := newSpec(jobpb.Operation_OPERATION_VOLUME_RESTORE)
	restore.BackupAt = move.BackupAt
	return r.jobOn(ctx, target, restore)
}

// restoreData repairs databases, and restores the volumes of lost machines. One failure does not keep the others down.
func (r *lifecycleRun) restoreData(ctx context.Context, moves []lifecycle.Move, repairs []*databasepb.Status) error {
	var steps []func() error
	for _, move := range moves {
		steps = append(steps, func() error { return r.moveVolume(ctx, move) })
	}
	for _, status := range repairs {
		steps = append(steps, func() error { return r.repair(ctx, status.GetDatabase()) })
	}
	var failures []error
	for _, step := range steps {
		err := step()
		failures = append(failures, err)
		if ctx.Err() != nil || errs.Is(err, errs.Canceled) {
			break
		}
	}
	return errors.Join(failures...)
}

// repair gives a database members in place of those that have left. If the database has no primary and gets none, only
// the user can decide which data to go on with.
func (r *lifecycleRun) repair(ctx context.Context, db *databasepb.Database) error {
	err := r.job(ctx, members.RepairSpec(db))
	if !errs.Is(err, errs.Conflict) {
		return err
	}
	c, readErr := r.readMachines(ctx)
	lacksPrimary := readErr == nil && slices.ContainsFunc(c.Databases, func(s *databasepb.Status) bool {
		return s.GetDatabase().GetId() == db.GetId() && s.With(databasepb.Role_ROLE_PRIMARY) == nil
	})
	if !lacksPrimary {
		return err
	}
	r.todos = append(r.todos, lifecycle.AfterFailedRepair(db)...)
	return nil
}
