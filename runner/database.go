package runner

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/runner/databases"
	"waypoint/runner/databases/containers"
	"waypoint/runner/projectfile"
)

// databaseStage works on the databases of the job's project and workspace.
type databaseStage struct{ *operation }

func (s databaseStage) job() *databases.Job {
	return &databases.Job{
		Conn:           s.Conn,
		Fence:          s.Fence,
		Project:        s.Spec.GetProject(),
		Workspace:      s.Spec.GetWorkspace(),
		Forbidden:      s.Registration.GetForbidden(),
		Offline:        s.Registration.GetOffline(),
		Hide:           s.Log.Hide,
		Host:           s.Host,
		Servers:        s.attempt.runner.serverAddrs(),
		Programs:       containers.Programs{Entrypoint: s.config.findEntrypoint, Supervisor: s.config.findSupervisor},
		Output:         s.Log,
		SkipStoreCheck: s.Spec.GetSkipStoreCheck(),
		Disposable:     s.IsDisposable(),
		PreviewLimits:  previewLimits(s.Registration),
	}
}

// run does a job about one database.
func (s databaseStage) run(ctx context.Context) error {
	work := s.Spec.GetDatabase()
	switch s.Spec.GetOperation() {
	case jobpb.Operation_OPERATION_DATABASE_DESTROY:
		return s.Stage("destroy", work.GetName(), func() (string, error) {
			return s.job().Destroy(ctx, work.GetName(), work.GetForce())
		})
	case jobpb.Operation_OPERATION_DATABASE_REPLACE:
		return s.Stage("replace", work.GetName(), func() (string, error) { return s.job().Replace(ctx, work) })
	case jobpb.Operation_OPERATION_DATABASE_UPGRADE:
		return s.upgrade(ctx, work)
	case jobpb.Operation_OPERATION_DATABASE_REPAIR:
		return s.Stage("repair", work.GetName(), func() (string, error) {
			return s.job().Repair(ctx, work.GetName(), work.GetForce())
		})
	}
	return s.Stage("restore", work.GetAs(), func() (string, error) {
		status, err := s.job().Restore(ctx, work)
		return status.GetSummary(), err
	})
}

// upgrade takes a database to a newer major version, or settles an upgrade whose job has ended early.
func (s databaseStage) upgrade(ctx context.Context, work *jobpb.DatabaseWork) error {
	u := &databases.Upgrade{Job: s.job(), Name: work.GetName(), Image: work.GetImage()}
	step := func(name string, do func(context.Context) (string, error)) error {
		return s.Stage(name, work.GetName(), func() (string, error) { return do(ctx) })
	}
	if s.Spec.GetLost() != nil {
		return step("settle", u.Settle)
	}
	err := step("prepare", u.Prepare)
	if err == nil {
		err = step("copy", u.Copy)
	}
	if err != nil {
		u.Discard(ctx)
		return fmt.Errorf("%w; the database stays as it was", err)
	}
	return step("replace", u.Switch)
}

// provide makes the databases what the project file says, and tells the file's apps how to reach them.
func (s databaseStage) provide(ctx context.Context, p *pipeline) error {
	job := s.job()
	variables := databases.Variables(p.project.Databases)
	if err := s.checkBlocks(ctx, p); err != nil {
		return err
	}
	for _, block := range p.project.Databases {
		var status *databasepb.Status
		err := s.Stage("database", block.Name, func() (_ string, err error) {
			status, err = s.applyOrFind(ctx, job, block)
			return status.GetSummary(), err
		})
		if err != nil {
			return err
		}
		address, err := s.connect(ctx, p, status.GetDatabase())
		if err != nil {
			return err
		}
		variable := variables[block.Name]
		for _, app := range p.project.Apps {
			if _, setsItself := app.Env[variable]; !setsItself {
				app.Env[variable] = address
			}
		}
	}
	s.SetSecrets(p.project.Secrets)
	return nil
}

// connect returns the URL of a database, and notes its address and its password for the apps of a pipeline.
func (s databaseStage) connect(ctx context.Context, p *pipeline, db *databasepb.Database) (string, error) {
	address, err := s.job().URL(ctx, db)
	if err != nil {
		return "", fmt.Errorf("get the URL of database %s: %w", db.Name(), err)
	}
	if u, err := url.Parse(address); err == nil {
		password, _ := u.User.Password()
		p.project.Secrets["database."+db.Name()] = databases.Hideable(password)
	}
	if p.databases == nil {
		p.databases = map[string]string{}
		p.hosts = map[string]string{}
	}
	p.databases[address] = db.Name()
	if ip := db.GetSpec().GetPlacement().GetProxyIp(); ip != "" {
		p.hosts[db.Name()] = ip
	}
	return address, nil
}

// applyOrFind makes a database what its block says. A job for one app may not change databases, so it only checks that
// the database runs.
func (s databaseStage) applyOrFind(
	ctx context.Context, job *databases.Job, block *projectfile.Database,
) (*databasepb.Status, error) {
	if s.Spec.GetApp() == "" {
		return job.Apply(ctx, block, s.Spec.GetForce())
	}
	status, err := job.Find(ctx, block.Name)
	if err == nil && status.GetDatabase().GetState() != databasepb.State_STATE_READY {
		err = errs.New(errs.NotFound, "it does not run yet: run \"waypoint up\" without -app")
	}
	return status, err
}

// checkBlocks refuses to move an app of the job from its data to an empty database, unless the user has allowed that.
func (s databaseStage) checkBlocks(ctx context.Context, p *pipeline) error {
	apps, err := p.apps()
	if err != nil || len(p.project.Databases) == 0 {
		return err
	}
	former := databases.Former{
		Apps:    p.Registration.GetApps(),
		Volumes: slices.Concat(p.known.Volumes, p.known.Left),
	}
	for _, block := range p.project.Databases {
		if err := s.job().CheckFormer(ctx, block, former, s.Spec.GetSwitchDatabase()); err != nil {
			return err
		}
	}
	return s.job().CheckBlocks(ctx, p.project.Databases, apps, s.Spec.GetSwitchDatabase())
}

// checkRelease refuses to go back to a deployment that uses another database, unless the user has allowed that.
func (s databaseStage) checkRelease(ctx context.Context, d *deploymentpb.Deployment) error {
	return s.job().CheckRelease(ctx, d, s.Spec.GetSwitchDatabase())
}
