// Package rehearsal tries a deployment in an offline fork of a workspace, and reports the result.
//
// It must not know what the jobs in the fork do.
package rehearsal

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/apppb"
	"waypoint/api/execpb"
	"waypoint/api/jobpb"
	"waypoint/internal/task"
	"waypoint/runner/probe"
)

const (
	// startLimit is how long a new version may say that it is unavailable, as many do while they migrate.
	startLimit = 3 * time.Minute
	startPoll  = 2 * time.Second
)

// These errors say that a rehearsal has found nothing wrong with the new versions, and nothing right.
var (
	ErrNoFork        = errors.New("the serving versions do not run in a fork")
	ErrProvesNothing = errors.New("the rehearsal proves nothing")
)

// Rehearsal runs the jobs of one rehearsal.
type Rehearsal struct {
	Conn grpc.ClientConnInterface
	// Spec is that of the job which rehearses.
	Spec *jobpb.Spec
	// RunJob runs one of Spec.Steps to its end, and returns an error unless it has succeeded. The job is nil if the cluster
	// has not taken it, and may be nil if its state is not known.
	RunJob func(context.Context, *jobpb.Spec) (*jobpb.Job, error)

	steps jobpb.RehearsalSteps
}

// Begin chooses the name of the fork, and returns it.
func (r *Rehearsal) Begin() string {
	name := jobpb.RehearsalPrefix + strings.ToLower(rand.Text()[:6])
	r.steps = r.Spec.Steps(name)
	return name
}

// Run makes the fork, and runs the deployment between two rounds of requests. It returns a report if the deployment has
// succeeded, whose method Err judges the answers. The caller removes the fork.
func (r *Rehearsal) Run(ctx context.Context, builds []*jobpb.Build) (*Report, error) {
	sample, err := probe.TakeSample(ctx, r.Conn, &apppb.Ref{Project: r.Spec.GetProject(), Workspace: r.Spec.GetWorkspace()})
	if err != nil {
		return nil, err
	}
	if _, err := r.RunJob(ctx, r.steps.Fork); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoFork, err)
	}
	api := execpb.NewExecClient(r.Conn)
	fork := &apppb.Ref{Project: r.Spec.GetProject(), Workspace: r.steps.Fork.GetWorkspace()}
	before, err := sample.Request(ctx, api, fork, sample.Paths)
	if err != nil {
		return nil, err
	}
	r.steps.Deploy.Builds = builds
	deployed, err := r.RunJob(ctx, r.steps.Deploy)
	if err != nil {
		return nil, err
	}
	after, err := sample.Request(ctx, api, fork, sample.Paths)
	if err != nil {
		return nil, err
	}
	report := NewReport(deployed, sample, before, after)
	isStarting := func(p probe.Path) bool { return p.Worse && probe.IsUnavailable(p.After) }
	for deadline := time.Now().Add(startLimit); slices.ContainsFunc(report.Paths, isStarting) && time.Now().Before(deadline); {
		if err := task.Sleep(ctx, startPoll); err != nil {
			return nil, context.Cause(ctx)
		}
		if err := sample.Repeat(ctx, api, fork, report.Paths); err != nil {
			return nil, err
		}
	}
	return report, nil
}
