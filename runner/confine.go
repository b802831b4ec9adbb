package runner

import (
	"context"
	"path/filepath"
	"slices"

	"waypoint/internal/allowance"
	"waypoint/internal/subprocess"
	"waypoint/internal/within"
	"waypoint/runner/confine"
	"waypoint/runner/plugin"
)

// lacksRunnerUser reports whether the job must do without the runner's user, and its files, environment and logins.
func (a *attempt) lacksRunnerUser() bool {
	return slices.Contains(a.assign.GetRegistration().GetForbidden(), allowance.RunnerUser)
}

// confineContext returns a context that keeps the runner's environment and logins from a job that must not have them.
func confineContext(ctx context.Context, a *attempt) context.Context {
	if a.lacksRunnerUser() {
		ctx = plugin.WithoutLogins(ctx, a.job.GetSpec().GetProject())
	}
	if a.lacksRunnerUser() || a.assign.GetRegistration().GetPreview() != nil {
		ctx = subprocess.WithoutSecrets(ctx)
	}
	return ctx
}

// confineProject adapts the loaded project file to a preview, and lets it refuse what the job is forbidden.
func (p *pipeline) confineProject() (err error) {
	if p.folder.isPreview {
		p.previews, err = confine.Project(p.project, p.folder.temp != nil, p.Output())
		if err != nil {
			return err
		}
	}
	for _, app := range p.project.Apps {
		confine.Admit(p.project, app, appPipeline{p, app}.pluginApp())
	}
	return checkDirectories(p.project)
}

// checkArchive refuses an artifact whose image is in a file that no builder has written. A token can record any
// artifact, and the engine would take the names in that file, also those of other projects' images.
func checkArchive(app plugin.App, artifact *plugin.Artifact) error {
	path := artifact.Values["archive"]
	if path == "" || !app.Forbids(allowance.RunnerUser) {
		return nil
	}
	images, err := stateDir("images")
	if err != nil || (path == filepath.Clean(path) && within.Dir(images, path)) {
		return err
	}
	return app.Refuse(allowance.RunnerUser, "the runner's file "+path)
}
