package runner

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/internal/hclfile"
	"waypoint/internal/subprocess"
	"waypoint/runner/bucket"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
	"waypoint/runner/volumes"
)

// pipeline runs the operations that need the project file: build, deploy, release and up.
type pipeline struct {
	*operation
	folder  *projectFolder
	project *projectfile.Project
	known   plugin.KnownVolumes
	hosts   map[string]string                 // addresses of the databases in a swarm, by their names
	buckets map[string]bucket.Decision        // for the backups of volumes, by their names
	built   map[string]*deploymentpb.Artifact // by app, if all were built before the first deployment
}

func (p *pipeline) run(ctx context.Context) (err error) {
	if file := p.config.Project; file.validFor(p.attempt) {
		p.folder, p.project = file.folder, file.project
	} else {
		if p.folder, err = (fetchStage{p.operation}).run(ctx); err != nil {
			return err
		}
		defer fetchStage{p.operation}.remove(p.folder)
		if p.folder.unchanged {
			return nil
		}
		if p.project, err = p.folder.load(p.spec, p.attempt.stored); err != nil {
			return err
		}
		defer p.project.Close()
	}
	p.setSecrets(p.project.Secrets)
	for _, warning := range p.project.Warnings {
		p.printf("Warning: %s\n", hclfile.Mistakes{warning})
	}
	apps, err := p.apps()
	if err != nil {
		return err
	}
	if err := errors.Join(append(CheckDatabases(p.project), Check(apps, p.config.Plugins)...)...); err != nil {
		return err
	}
	options := CheckOptions{Operation: p.spec.GetOperation(), Temporary: p.folder.temp != nil}
	if err := errors.Join(CheckValues(p.project, apps, p.config.Plugins, options)...); err != nil {
		return err
	}
	if err := p.register(ctx); err != nil {
		return err
	}
	if op := p.spec.GetOperation(); op == jobpb.Operation_OPERATION_UP || op == jobpb.Operation_OPERATION_DEPLOY {
		return deployApps(ctx, p, apps)
	}
	return runApps(ctx, p, apps)
}

// deployApps runs the operations that deploy. They are also about databases, and about what the project file no longer has.
func deployApps(ctx context.Context, p *pipeline, apps []*projectfile.App) error {
	orphans, err := findOrphans(p)
	if err != nil {
		return err
	}
	defer orphans.warn() // also after a failure, which they may have caused
	if err := chooseBackupKeys(ctx, p, apps); err != nil {
		return err
	}
	if err := (databaseStage{p.operation}).provide(ctx, p); err != nil {
		return err
	}
	if p.spec.GetRemoveOrphans() {
		if err := buildAll(ctx, p, apps); err != nil {
			return err
		}
		if err := orphans.remove(ctx); err != nil {
			return err
		}
	}
	return runApps(ctx, p, apps)
}

// buildAll builds the apps of an "up" ahead, so that a renamed app serves until its successor can start, or if a build fails.
func buildAll(ctx context.Context, p *pipeline, apps []*projectfile.App) error {
	if p.spec.GetOperation() != jobpb.Operation_OPERATION_UP {
		return nil
	}
	p.built = map[string]*deploymentpb.Artifact{}
	for _, app := range apps {
		if app.Build == nil && app.Deploy == nil {
			continue
		}
		artifact, err := buildStage{appPipeline{p, app}}.run(ctx)
		if err != nil {
			return err
		}
		p.built[app.Name] = artifact
	}
	return nil
}

func runApps(ctx context.Context, p *pipeline, apps []*projectfile.App) error {
	for _, app := range apps {
		if err := (appPipeline{p, app}).run(ctx); err != nil {
			return err
		}
	}
	return nil
}

// apps returns the apps of the job from the project file.
func (p *pipeline) apps() ([]*projectfile.App, error) {
	if p.project.Name != p.spec.GetProject() {
		return nil, errs.New(errs.Invalid, "%s belongs to project %q, but the job is for %q", p.project.Path, p.project.Name, p.spec.GetProject())
	}
	name := p.spec.GetApp()
	if name == "" {
		return p.project.Apps, nil
	}
	app := p.project.App(name)
	if app == nil {
		return nil, errs.New(errs.Invalid, "%s has no app %q; its apps: %v", p.project.Path, name, p.project.Names())
	}
	return []*projectfile.App{app}, nil
}

// register applies the project if its file has apps that the cluster does not know, as after a
// new commit, and notes the volumes of the workspace.
func (p *pipeline) register(ctx context.Context) error {
	known := p.attempt.registration
	volumes, recorded := known.GetVolumes(), known.GetRecordsVolumes()
	if slices.ContainsFunc(p.project.Names(), func(app string) bool { return !slices.Contains(known.GetApps(), app) }) {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		answer, err := p.projects.ApplyProject(ctx, &projectpb.ApplyProjectRequest{Name: p.project.Name, Apps: p.project.Names()})
		if err != nil {
			return fmt.Errorf("register the project: %w", err)
		}
		volumes, recorded = answer.GetProject().GetVolumes(), answer.GetRecordsVolumes()
	}
	p.known = plugin.KnownVolumes{
		Recorded: recorded, Here: p.spec.GetVolumesHere(), Volumes: p.inWorkspace(volumes),
		Since: known.GetPredecessor().GetInheritance().GetVolumesSince(), Left: p.inWorkspace(known.GetPredecessor().LeftVolumes()),
		InheritRemedy: projectpb.InheritRemedy(p.project.Name, "volumes"),
	}
	observeVolumes(ctx, p, volumes)
	return nil
}

// inWorkspace describes the volumes of the job's workspace to plugins.
func (p *pipeline) inWorkspace(records []*deploymentpb.Volume) []plugin.Volume {
	var list []plugin.Volume
	for _, v := range records {
		if v.GetWorkspace() == p.project.Workspace {
			list = append(list, volumes.ForPlugin(v))
		}
	}
	return list
}

// appPipeline runs the stages of one app.
type appPipeline struct {
	*pipeline
	app *projectfile.App
}

func (p appPipeline) run(ctx context.Context) error {
	switch p.spec.GetOperation() {
	case jobpb.Operation_OPERATION_BUILD:
		if p.app.Build == nil {
			return p.skip("build", "not in the project file")
		}
		_, err := buildStage{p}.run(ctx)
		return err
	case jobpb.Operation_OPERATION_DEPLOY:
		if p.app.Deploy == nil {
			return p.skip("deploy", "not in the project file")
		}
		if _, err := (&deployStage{appPipeline: p}).run(ctx, nil); err != nil {
			return err
		}
		return backupStage{p}.run(ctx)
	case jobpb.Operation_OPERATION_RELEASE:
		return releaseStage{p}.run(ctx, nil)
	case jobpb.Operation_OPERATION_UP:
		if err := p.up(ctx); err != nil || p.app.Deploy == nil {
			return err
		}
		return backupStage{p}.run(ctx)
	}
	return errs.New(errs.Unimplemented, "this runner does not support the operation %s; upgrade it", p.spec.GetOperation())
}

// up builds, deploys and releases the app.
func (p appPipeline) up(ctx context.Context) error {
	if p.app.Build == nil && p.app.Deploy == nil {
		return p.skip("build", "not in the project file")
	}
	artifact, built := p.built[p.app.Name]
	var err error
	if !built {
		artifact, err = buildStage{p}.run(ctx)
	}
	if err != nil || p.app.Deploy == nil {
		return err
	}
	deploy := &deployStage{appPipeline: p}
	d, err := deploy.run(ctx, artifact)
	if err != nil || d == nil {
		return err
	}
	if err = (releaseStage{p}).run(ctx, d); err != nil {
		deploy.discardUnreleased(ctx, d)
	}
	return err
}

// skip reports a skipped stage.
func (p appPipeline) skip(name, why string) error {
	p.update(name, p.app.Name, jobpb.StageState_STAGE_STATE_SKIPPED, why)
	p.printf("==> %s %s: skipped, %s\n", name, p.app.Name, why)
	return nil
}

// hooks runs the hooks before or after a stage.
func (p appPipeline) hooks(ctx context.Context, stage *projectfile.Stage, when projectfile.When) error {
	for _, hook := range stage.HooksAt(when) {
		p.printf("hook %s: %q\n", when, hook.Command)
		err := subprocess.Run(ctx, subprocess.Command{Args: hook.Command, Dir: p.app.Dir, Output: p.attempt})
		switch {
		case err == nil:
		case hook.Continue && ctx.Err() == nil:
			p.printf("hook failed, continuing: %v\n", err)
		default:
			return fmt.Errorf("hook %s: %w", when, err)
		}
	}
	return nil
}

func (p appPipeline) ref() *apppb.Ref {
	return &apppb.Ref{Project: p.project.Name, App: p.app.Name, Workspace: p.project.Workspace}
}

// pluginApp describes the app to plugins.
func (p appPipeline) pluginApp() plugin.App {
	a := p.appOf(p.ref())
	a.Dir, a.Temporary = p.app.Dir, p.folder.temp != nil
	if s := p.folder.source; s != nil {
		a.Source = &plugin.Source{URL: s.GetUrl(), Ref: s.GetRef(), Commit: s.GetCommit(), Path: s.GetPath(), Modified: s.GetModified()}
	}
	return a
}
