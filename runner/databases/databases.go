package databases

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc"

	"waypoint/api/apppb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/database"
	"waypoint/database/engines"
	"waypoint/errs"
	"waypoint/runner/databases/containers"
	"waypoint/runner/plugin"
)

// Job is an attempt of a job that works on the databases of a project in a workspace.
type Job struct {
	Conn               grpc.ClientConnInterface
	Fence              *deploymentpb.Fence
	Project, Workspace string
	Host               string                  // the runner's host name
	Servers            []string                // the servers' addresses for entrypoints
	Hide               func(secrets ...string) // keeps secrets out of Output and out of errors
	Forbidden          []string                // as in plugin.App
	Offline            bool                    // as in plugin.App
	LeakyHosts         []string                // as in plugin.App
	PreviewLimits      *plugin.Limits          // as in plugin.App
	Programs           containers.Programs
	Output             io.Writer
	SkipStoreCheck     bool // keep a new key or new settings of a bucket without trying them
	Disposable         bool // the workspace is a fork or a preview
}

func (j *Job) api() databasepb.DatabaseServiceClient {
	return databasepb.NewDatabaseServiceClient(j.Conn)
}

func (j *Job) printf(format string, args ...any) { fmt.Fprintf(j.Output, format+"\n", args...) }

// Find returns the status of the named database, or nil.
func (j *Job) Find(ctx context.Context, name string) (*databasepb.Status, error) {
	list, err := j.listDatabases(ctx, name)
	return withName(list, name), err
}

// findByID returns the database of the workspace with an ID, or nil.
func (j *Job) findByID(ctx context.Context, id string) (*databasepb.Database, error) {
	list, err := j.list(ctx)
	return withID(list, id).GetDatabase(), err
}

// list returns all databases of the workspace.
func (j *Job) list(ctx context.Context) ([]*databasepb.Status, error) {
	return j.listDatabases(ctx, "")
}

// listDatabases returns the named database, or all databases of the workspace for "".
func (j *Job) listDatabases(ctx context.Context, name string) ([]*databasepb.Status, error) {
	answer, err := j.api().ListDatabases(ctx, &databasepb.ListDatabasesRequest{App: j.ref(name)})
	return answer.GetDatabases(), err
}

func withName(list []*databasepb.Status, name string) *databasepb.Status {
	for _, s := range list {
		if s.GetDatabase().Name() == name {
			return s
		}
	}
	return nil
}

func withID(list []*databasepb.Status, id string) *databasepb.Status {
	for _, s := range list {
		if s.GetDatabase().GetId() == id {
			return s
		}
	}
	return nil
}

func (j *Job) ref(name string) *apppb.Ref {
	return &apppb.Ref{Project: j.Project, App: name, Workspace: j.Workspace}
}

// URL returns the URL with which apps connect to a database.
func (j *Job) URL(ctx context.Context, db *databasepb.Database) (string, error) {
	answer, err := j.api().GetURL(ctx, &databasepb.GetURLRequest{Id: db.GetId()})
	return answer.GetUrl(), err
}

// target is a database that a job works on. Its record describes the wanted state, which the containers may not have
// yet.
type target struct {
	*Job
	db      *databasepb.Database
	engine  database.Engine
	secrets *databasepb.Secrets
	pool    *containers.Pool
	hosts   *databasepb.Hosts // nil with servers of release 0.7
	spare   string            // the machine that should not get the first member of a new database

	// status is what the members reported when the job opened the database.
	status     *databasepb.Status
	wasRunning bool // a member was connected to a server when the job opened the database
	hadPrimary bool // the database had a primary at that time
	// earlierOrigin is the volume with backups that the record named at that time.
	earlierOrigin string
	earlierImage  string // the base image at that time

	recorded *databasepb.ApplyDatabaseResponse // what the servers have answered to the last call of record
	keyNote  string                            // what chooseKey has decided, for users
	// requested is the spec with only the extensions that the project file lists, and only the parameters that the file
	// has changed. It is nil in a restore, because a mistake in inherited settings must not prevent a restore.
	requested *databasepb.Spec
	postponed bool // some members differ from the spec, and are left to a later job
}

// open returns an existing database. It does not check that this runner's engine reaches the database: see checkReach.
func (j *Job) open(ctx context.Context, name string) (*target, error) {
	status, err := j.Find(ctx, name)
	if err != nil {
		return nil, err
	}
	if status == nil {
		return nil, errs.New(errs.NotFound, "project %s has no database %s in workspace %s",
			j.Project, name, j.Workspace)
	}
	answer, err := j.api().GetSecrets(ctx, &databasepb.GetSecretsRequest{Id: status.GetDatabase().GetId()})
	if err != nil {
		return nil, err
	}
	return j.newTarget(ctx, status, answer.GetSecrets())
}

// openComplete returns the database with a name if it has its data, and otherwise nil. It removes what an interrupted
// job has left under that name.
func (j *Job) openComplete(ctx context.Context, name string) (*target, error) {
	t, err := j.open(ctx, name)
	switch {
	case errs.Is(err, errs.NotFound):
		return nil, nil
	case err != nil:
		return nil, err
	case t.db.GetState() == databasepb.State_STATE_READY:
		return t, nil
	}
	j.printf("remove %s, which an interrupted job has left", name)
	_, err = j.Destroy(ctx, name, true)
	return nil, err
}

func (j *Job) newTarget(ctx context.Context, status *databasepb.Status, secrets *databasepb.Secrets) (*target, error) {
	spec := status.GetDatabase().GetSpec()
	engine, err := engines.Find(spec.GetEngine())
	if err != nil {
		return nil, err
	}
	t := &target{
		Job:           j,
		db:            status.GetDatabase(),
		engine:        engine,
		secrets:       secrets,
		status:        status,
		wasRunning:    status.Running(),
		hadPrimary:    status.With(databasepb.Role_ROLE_PRIMARY) != nil,
		earlierOrigin: spec.GetOrigin().GetVolume(),
		earlierImage:  spec.GetBaseImage(),
	}
	t.hideSecrets()
	return t, t.findMachines(ctx)
}

// findMachines asks the engine and the cluster where members can be.
func (t *target) findMachines(ctx context.Context) error {
	answer, err := t.api().ListDatabases(ctx, &databasepb.ListDatabasesRequest{App: t.db.GetApp()})
	if err != nil {
		return err
	}

	t.hosts = answer.GetHosts()
	t.pool, err = containers.FindPool(ctx, t.LeakyHosts...)
	return err
}

// primary returns the ID of the instance that was the primary when the job opened the database, or "".
func (t *target) primary() string {
	return t.status.With(databasepb.Role_ROLE_PRIMARY).GetInstanceId()
}

// checkReach returns an error if the database is on a machine that this runner's engine cannot control.
func (t *target) checkReach() error {
	p := t.db.GetSpec().GetPlacement()
	if p.GetSwarm() == "" {
		if p.GetRunnerHost() != t.Host {
			return errs.New(errs.Conflict, "it is on host %s, not on %s: run this there, or add -remote -host=%[1]s",
				p.GetRunnerHost(), t.Host)
		}
		return nil
	}
	// A database that does not run may be taken over by another swarm, as after the old swarm was lost.
	runsInOtherSwarm := t.pool.Swarm != p.GetSwarm() && t.wasRunning
	if t.pool.Swarm == "" || runsInOtherSwarm {
		return errs.New(errs.Conflict, "it is in a swarm that this machine's Docker engine is not in: add -remote")
	}
	return nil
}

// hostIsLost reports whether the database's only member is on another host, and does not run. A job can then restore or
// destroy the database without that host.
func (t *target) hostIsLost() bool {
	p := t.db.GetSpec().GetPlacement()
	return p.GetSwarm() == "" && p.GetRunnerHost() != t.Host && !t.wasRunning
}

// isHere reports whether the database is in this runner's swarm or, without a swarm, on this runner's host.
func (t *target) isHere() bool {
	p := t.db.GetSpec().GetPlacement()
	return p.GetSwarm() == t.pool.Swarm && (p.GetSwarm() != "" || p.GetRunnerHost() == t.Host)
}

// containers returns the parts of the database in the Docker engine.
func (t *target) containers() *containers.Database {
	origin := t.db.GetSpec().GetOrigin().GetStore()
	readsOwnBucket := origin.GetBucket() != "" && !origin.GetGateway()
	return &containers.Database{
		App: plugin.App{
			Project:       t.Project,
			Name:          t.db.Name(),
			Workspace:     t.Workspace,
			Forbidden:     t.Forbidden,
			Offline:       t.Offline && !readsOwnBucket,
			PreviewLimits: t.PreviewLimits,
		},
		FirstName: t.db.FirstName(),
		ID:        t.db.GetId(),
		Swarm:     t.pool.Swarm != "",
		Output:    t.Output,
	}
}

// record writes the database to the cluster.
func (t *target) record(ctx context.Context, withSecrets bool) (err error) {
	t.hideSecrets()
	req := &databasepb.ApplyDatabaseRequest{
		Fence:  t.Fence,
		Id:     t.db.GetId(),
		App:    t.db.GetApp(),
		Spec:   t.db.GetSpec(),
		State:  t.db.GetState(),
		Rename: t.db.GetRename(),
	}
	if withSecrets {
		req.Secrets = t.secrets
	}
	if t.recorded, err = t.api().ApplyDatabase(ctx, req); err != nil {
		return fmt.Errorf("record it: %w", err)
	}
	return nil
}

// Destroy removes a database with its data and the backups on its machines, and returns a message for users. Without
// force, it refuses while apps depend on the database.
func (j *Job) Destroy(ctx context.Context, name string, force bool) (string, error) {
	t, err := j.open(ctx, name)
	if err == nil && !t.hostIsLost() {
		err = t.checkReach()
	}
	if err == nil && !force && t.db.GetState() == databasepb.State_STATE_READY {
		err = cmp.Or(t.checkUnused(ctx), t.checkNotReplacing(ctx))
	}
	if err == nil {
		err = t.destroy(ctx)
	}
	if err != nil {
		return "", err
	}
	if t.hostIsLost() {
		j.printf("if host %s returns, remove the containers and volumes with the label waypoint.database=%s there",
			t.db.GetSpec().GetPlacement().GetRunnerHost(), t.db.GetId())
	}
	if location := t.db.GetSpec().Location(); location != "" {
		return "destroyed; its backups stay in " + location, nil
	}
	if t.db.GetSpec().GetDisposable() {
		return "destroyed", nil
	}
	return "destroyed, with its backups", nil
}

// destroyAll destroys the databases of the workspace that a swap has left. It goes on after a failure.
func (j *Job) destroyAll(ctx context.Context, isLeft func(*databasepb.Database) bool) error {
	list, err := j.list(ctx)
	for _, status := range list {
		if db := status.GetDatabase(); isLeft(db) {
			j.printf("remove %s", db.Name())
			_, failure := j.Destroy(ctx, db.Name(), true)
			err = errors.Join(err, failure)
		}
	}
	return err
}

func (t *target) destroy(ctx context.Context) error {
	t.db.State = databasepb.State_STATE_DESTROYING
	if err := t.record(ctx, false); err != nil {
		return err
	}
	if err := t.containers().Remove(ctx); err != nil {
		return err
	}
	_, err := t.api().DeleteDatabase(ctx, &databasepb.DeleteDatabaseRequest{Fence: t.Fence, Id: t.db.GetId()})
	return err
}

// hideSecrets keeps the database's secrets out of the job's output, which repeats what the engine's programs print.
func (t *target) hideSecrets() {
	s := t.secrets
	t.Hide(s.GetEntrypointToken(), s.GetLockToken(), Hideable(s.GetPassword()), s.GetAdminPassword(),
		s.GetReplicationPassword(), s.GetStore().GetSecretAccessKey(), s.GetStore().GetPassword())
}
