package runner

import (
	"context"
	"fmt"
	"sync/atomic"

	"waypoint/api/deploymentpb"
	"waypoint/internal/task"
	"waypoint/runner/projectfile"
)

// maxBuilds is how many apps are built at a time. Builds wait for downloads about as much as they compute, and each may
// need gigabytes of memory.
const maxBuilds = 4

// isParallel reports whether the job works on several of these apps at a time.
func (p *pipeline) isParallel(apps []*projectfile.App) bool {
	return p.project.Parallel && len(apps) > 1
}

// buildAll builds apps before any of them is deployed, side by side if the project file allows that. After a failure,
// it lets the running builds end and begins no more. A second call does nothing.
func (p *pipeline) buildAll(ctx context.Context, apps []*projectfile.App) error {
	if p.built != nil {
		return nil
	}
	slots := make(chan struct{}, 1)
	if p.isParallel(apps) {
		slots = make(chan struct{}, maxBuilds)
	}
	artifacts := make([]*deploymentpb.Artifact, len(apps))
	var failure atomic.Pointer[error]
	var builds task.WaitGroup
	label := p.labeler(apps)
	for i, app := range apps {
		if app.Build == nil && app.Deploy == nil {
			continue
		}
		slots <- struct{}{}
		if failure.Load() != nil {
			break
		}
		builds.Go(func() {
			defer func() { <-slots }()
			err := label(app, func(own appPipeline) (err error) {
				artifacts[i], err = buildStage{own}.run(ctx)
				return err
			})
			if err != nil {
				failure.CompareAndSwap(nil, &err)
			}
		})
	}
	builds.Wait()
	if err := failure.Load(); err != nil {
		return *err
	}
	p.built = map[string]*deploymentpb.Artifact{}
	for i, app := range apps {
		p.built[app.Name] = artifacts[i]
	}
	return nil
}

// labeler returns a function that runs stages of one of the apps. If the job works on several apps at a time, each line
// that the stages print begins with the name of their app.
func (p *pipeline) labeler(apps []*projectfile.App) func(*projectfile.App, func(appPipeline) error) error {
	width := 0
	for _, app := range apps {
		width = max(width, len(app.Name))
	}
	return func(app *projectfile.App, stages func(appPipeline) error) error {
		if !p.isParallel(apps) {
			return stages(appPipeline{p, app})
		}
		labeled, flush := p.Labeled(fmt.Sprintf("%-*s | ", width, app.Name))
		defer flush()
		operation := *p.operation
		operation.Job = labeled
		own := *p
		own.operation = &operation
		return task.Protect(func() error { return stages(appPipeline{&own, app}) })
	}
}
