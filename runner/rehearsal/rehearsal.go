// Package rehearsal tries a deployment in an offline fork of a workspace, and reports the result.
//
// It must not know what the jobs in the fork do.
package rehearsal

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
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
	// startLimit is how long an app in the fork may seem to be starting, outside of the job that deploys it.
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
	// Trials are those of the runner that gets the steps. It is nil if that is another process.
	Trials *Trials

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
	source := &apppb.Ref{Project: r.Spec.GetProject(), Workspace: r.Spec.GetWorkspace()}
	sample, err := probe.TakeSample(ctx, r.Conn, source)
	if err != nil {
		return nil, err
	}
	inProduction, err := sample.Request(ctx, execpb.NewExecClient(r.Conn), source, sample.Paths)
	if err != nil {
		return nil, err
	}

	if _, err := r.RunJob(ctx, r.steps.Fork); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoFork, err)
	}
	before, err := r.requestInFork(ctx, sample, inProduction, probe.IsMostlyAway) // A few paths may need an outside service.
	if err != nil {
		return nil, err
	}

	trials := cmp.Or(r.Trials, &Trials{})
	defer trials.begin(r.steps.Deploy, sample)()
	r.steps.Deploy.Builds = builds
	deployed, err := r.RunJob(ctx, r.steps.Deploy)
	if err != nil {
		return nil, err
	}
	after, err := r.requestInFork(ctx, sample, before, probe.IsStarting)
	if err != nil {
		return nil, err
	}

	report := NewReport(deployed, sample, before, after)
	found := trials.Of(r.steps.Deploy)
	report.NewErrors, report.StartTime = found.NewErrors, found.StartTime
	return report, nil
}

// requestInFork requests all paths, and repeats that while the answers, beside earlier ones, show a start.
func (r *Rehearsal) requestInFork(
	ctx context.Context, sample *probe.Sample, earlier []probe.Answer, isStarting func([]probe.Path) bool,
) ([]probe.Answer, error) {
	fork := &apppb.Ref{Project: r.Spec.GetProject(), Workspace: r.steps.Fork.GetWorkspace()}
	deadline := time.Now().Add(startLimit)
	for {
		answers, err := sample.Request(ctx, execpb.NewExecClient(r.Conn), fork, sample.Paths)
		if err != nil || !isStarting(sample.Compare(earlier, answers)) || time.Now().After(deadline) {
			return answers, err
		}
		if err := task.Sleep(ctx, startPoll); err != nil {
			return nil, context.Cause(ctx)
		}
	}
}
