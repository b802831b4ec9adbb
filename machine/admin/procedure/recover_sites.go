package procedure

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/copiespb"
	"waypoint/api/databasepb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/machine/admin/lifecycle"
)

// appsLimit is how long apps that have their data may take to become ready.
const appsLimit = 2 * time.Minute

// siteRecovery brings back the volumes, the databases and the apps of a recovered cluster. Each step can be repeated.
type siteRecovery struct {
	*Session
	// accepts reports whether the user lets the volume or the database with an ID go on although it may lack writes.
	accepts func(id string) bool
	// waiting names the data that stays down for lack of that consent.
	waiting []string
}

// run goes on after a failure, so that one site does not keep the others down.
func (r *siteRecovery) run(ctx context.Context, c *lifecycle.Cluster, plan *lifecycle.Recovery) error {
	failures := []error{r.takeOverVolumes(ctx, c), r.restoreData(ctx, plan.Moves, nil)}
	for _, status := range plan.Repairs {
		failures = append(failures, r.repairDatabase(ctx, status.GetDatabase()))
	}
	for _, db := range plan.Restores {
		failures = append(failures, r.restoreDatabase(ctx, c, db))
	}
	failures = append(failures, r.startApps(ctx))
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return errors.Join(failures...)
}

// takeOverVolumes lets the newest remaining copies write.
func (r *siteRecovery) takeOverVolumes(ctx context.Context, c *lifecycle.Cluster) error {
	api := copiespb.NewCopiesServiceClient(r.Cluster)
	isMoved := map[string]bool{} // The volumes of one app move together.
	var failures []error
	for _, record := range c.StrandedVolumes() {
		v := record.GetCopies()
		name := "volume " + v.GetProject() + "/" + v.GetName()
		switch {
		case isMoved[v.GetId()]:
		case !r.accepts(v.GetId()):
			r.waiting = append(r.waiting, name)
		default:
			r.Progress("", "going on with the newest copy of "+name)
			request := &copiespb.MoveRequest{Project: v.GetProject(), Workspace: v.GetWorkspace(), Name: v.GetName(), AcceptLoss: true}
			reply, err := api.Move(ctx, request)
			if err != nil {
				failures = append(failures, fmt.Errorf("take over %s: %w", name, err))
			}
			for _, moved := range reply.GetVolumes() {
				isMoved[moved.GetId()] = true
			}
		}
	}
	return errors.Join(append(failures, r.awaitWriters(ctx))...)
}

func (r *siteRecovery) awaitWriters(ctx context.Context) error {
	_, err := r.awaitCluster(ctx, healthLimit, func(*lifecycle.Cluster) string {
		reply, err := copiespb.NewCopiesServiceClient(r.Cluster).List(ctx, &copiespb.ListRequest{})
		if err != nil {
			return "the servers do not list the volumes: " + err.Error()
		}
		for _, v := range reply.GetVolumes() {
			lacksWriter := v.GetPhase() == copiespb.Volume_PHASE_HANDOVER || v.Holder(v.GetWriter()) == nil
			if lacksWriter && !v.GetRemoved() && !lifecycle.IsStranded(v) {
				return fmt.Sprintf(`volume %s/%s has no new primary machine: see "waypoint volume list"`, v.GetProject(), v.GetName())
			}
		}
		return ""
	})
	return err
}

// repairDatabase lets the remaining members of a database serve, also in a new swarm.
func (r *siteRecovery) repairDatabase(ctx context.Context, db *databasepb.Database) error {
	spec := repairSpec(db)
	spec.Database.Force = r.accepts(db.GetId())
	err := r.Cluster.RunJob(ctx, spec)
	hadOthers := len(db.GetSpec().GetPlacement().GetMembers()) > 1
	if !errs.Is(err, errs.Conflict) || !hadOthers || !r.lacksPrimary(ctx, db) {
		return err
	}
	name := "database " + db.GetApp().GetProject() + "/" + db.Name()
	if spec.GetDatabase().GetForce() {
		r.todos = append(r.todos, lifecycle.RestoreDatabase(db, "The last member of "+name+" cannot take over."))
	} else {
		r.waiting = append(r.waiting, name)
	}
	return nil
}

// restoreDatabase puts all that the bucket has of a database without members in its place.
func (r *siteRecovery) restoreDatabase(ctx context.Context, c *lifecycle.Cluster, db *databasepb.Database) error {
	if !r.accepts(db.GetId()) {
		r.waiting = append(r.waiting, "database "+db.GetApp().GetProject()+"/"+db.Name())
		return nil
	}
	run := func(operation jobpb.Operation, work *jobpb.DatabaseWork) error {
		spec := repairSpec(db)
		spec.Operation = operation
		spec.Database = work
		return r.Cluster.RunJob(ctx, spec)
	}
	// With a part of the ID, the name cannot be that of an older copy.
	const maxStem, idPart = 20, 8
	name := db.Name()
	restored := name[:min(len(name), maxStem)] + "-" + strings.ToLower(db.GetId()[max(0, len(db.GetId())-idPart):])
	var left *databasepb.Database // by an earlier run
	for _, status := range c.Databases {
		if other := status.GetDatabase(); other.Name() == restored && isSameWorkspace(other.GetApp(), db.GetApp()) {
			left = other
		}
	}
	var err error
	isComplete := left.GetState() == databasepb.State_STATE_READY
	if left != nil && !isComplete {
		err = run(jobpb.Operation_OPERATION_DATABASE_DESTROY, &jobpb.DatabaseWork{Name: restored})
	}
	if err == nil && !isComplete {
		err = run(jobpb.Operation_OPERATION_DATABASE_RESTORE, &jobpb.DatabaseWork{Name: name, As: restored})
	}
	if err != nil {
		return err
	}
	return run(jobpb.Operation_OPERATION_DATABASE_REPLACE, &jobpb.DatabaseWork{Name: name, With: restored})
}

func isSameWorkspace(a, b *apppb.Ref) bool {
	return a.GetProject() == b.GetProject() && a.GetWorkspace() == b.GetWorkspace()
}

// startApps deploys the recorded versions of the sites that have their data, and waits until their apps are ready.
func (r *siteRecovery) startApps(ctx context.Context) error {
	c, err := r.readAll(ctx)
	if err != nil {
		return err
	}
	var started []*apppb.Ref
	for _, ref := range c.DeployedWorkspaces() {
		if !lifecycle.HasData(c, ref) {
			continue
		}
		r.Progress("", "starting project "+ref.GetProject()+" in workspace "+ref.GetWorkspace())
		err := r.Cluster.RunJob(ctx, &jobpb.Spec{
			Operation: jobpb.Operation_OPERATION_REDEPLOY, Project: ref.GetProject(), Workspace: ref.GetWorkspace(), Target: &jobpb.Target{},
		})
		switch {
		case err == nil:
			started = append(started, ref)
		case ctx.Err() != nil || errs.Is(err, errs.Canceled) || errs.Is(err, errs.OutcomeUnknown):
			return err
		default:
			r.todos = append(r.todos, lifecycle.DeployFromFiles(ref, err))
		}
	}
	return r.awaitApps(ctx, started)
}

// awaitApps waits for the apps of some workspaces. Unless the user has something to do already, it names all that are down.
func (r *siteRecovery) awaitApps(ctx context.Context, workspaces []*apppb.Ref) error {
	isAwaited := func(app *apppb.Ref) bool {
		return slices.ContainsFunc(workspaces, func(ref *apppb.Ref) bool { return isSameWorkspace(ref, app) })
	}
	var down []*apppb.Ref
	_, err := r.awaitCluster(ctx, appsLimit, func(*lifecycle.Cluster) string {
		c, err := r.readAll(ctx)
		if err != nil {
			return err.Error()
		}
		down = lifecycle.DownApps(c)
		if slices.ContainsFunc(down, isAwaited) {
			return "some apps are not ready"
		}
		return ""
	})
	if err != nil && !(errs.Is(err, errs.Deadline) && len(down) > 0) {
		return err
	}
	isExplained := len(r.todos)+len(r.waiting) > 0
	for _, app := range down {
		if isAwaited(app) || !isExplained {
			r.todos = append(r.todos, lifecycle.SeeStatus(app))
		}
	}
	return nil
}
