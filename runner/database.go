package runner

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/runner/data"
	"waypoint/runner/databases"
	"waypoint/runner/projectfile"
)

// databaseStage works on the databases of the job's project and workspace.
type databaseStage struct{ *operation }

func (s databaseStage) job() *databases.Job { return data.Databases(s.data()) }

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
