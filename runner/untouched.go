package runner

import (
	"context"
	"fmt"
	"path"
	"path/filepath"
	"slices"

	"waypoint/api/deploymentpb"
	"waypoint/runner/projectfile"
)

// This file leaves out what a pushed commit does not concern.

// isProjectUntouched reports whether a push changes nothing in the paths of a project that deploys only for these.
func isProjectUntouched(ctx context.Context, o *operation, f *projectFolder) (bool, error) {
	git := o.attempt.assign.GetGit()
	if f.pushed == nil || !git.GetOnlyPath() {
		return false, nil
	}
	status, err := o.deployments.Status(ctx, &deploymentpb.StatusRequest{App: o.AppRef("")})
	if err != nil {
		return false, fmt.Errorf("find the commits that serve: %w", err)
	}

	paths := f.pushed.Paths(append([]string{f.source.GetPath()}, git.GetWatch()...)...)
	isConcerned := func(app *deploymentpb.AppStatus) bool { return f.pushed.Concerns(ctx, app, paths) }
	return len(status.GetApps()) > 0 && !slices.ContainsFunc(status.GetApps(), isConcerned), nil
}

// withoutUntouched removes the apps for which a push changes nothing that they watch, and notes them in p.untouched.
func withoutUntouched(ctx context.Context, p *pipeline, apps []*projectfile.App) ([]*projectfile.App, error) {
	watches := func(app *projectfile.App) bool { return len(app.Watch) > 0 }
	if p.folder.pushed == nil || !slices.ContainsFunc(apps, watches) {
		return apps, nil
	}
	status, err := p.deployments.Status(ctx, &deploymentpb.StatusRequest{App: p.AppRef("")})
	if err != nil {
		return nil, fmt.Errorf("find the commits that serve: %w", err)
	}

	p.untouched = map[string]*deploymentpb.Deployment{}
	for _, known := range status.GetApps() {
		app := p.project.App(known.GetApp().GetApp())
		if !slices.Contains(apps, app) || !watches(app) || p.folder.pushed.Concerns(ctx, known, watchedPaths(p, app)) {
			continue
		}

		p.untouched[app.Name] = known.GetReleased()
		why := fmt.Sprintf("the commit changes nothing that it watches, so v%d stays", known.GetReleased().GetSequence())
		_ = appPipeline{p, app}.skip("deploy", why) // It returns nil.
	}
	return slices.DeleteFunc(slices.Clone(apps), func(app *projectfile.App) bool { return p.untouched[app.Name] != nil }), nil
}

// watchedPaths returns the paths in the repository whose changes concern an app. These include the project's own files.
func watchedPaths(p *pipeline, app *projectfile.App) []string {
	commit, folder := p.folder.pushed, p.folder.source.GetPath()
	globs := []string{path.Join(folder, projectfile.FileName+"*"), path.Join(folder, "*.wpvars*")}
	for _, glob := range app.Watch {
		globs = append(globs, path.Join(folder, glob))
		// A mistyped path would silently keep an old version.
		if found, _ := filepath.Glob(filepath.Join(commit.Root, path.Clean("/"+path.Join(folder, glob)))); len(found) == 0 {
			p.Printf("Warning: %s watches %q, which the commit does not have.\n", app.Name, glob)
		}
	}

	for _, file := range append([]string{app.Dir}, p.project.Needs...) {
		if relative, err := filepath.Rel(p.project.Dir, file); err == nil && relative != "." {
			globs = append(globs, path.Join(folder, filepath.ToSlash(relative)))
		}
	}
	return commit.Paths(globs...)
}
