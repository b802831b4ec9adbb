package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/internal/resume"
	"waypoint/runner/job"
)

// This file rehearses within a job, which submits the steps to its own runner.

const (
	// removalLimit is how long a canceled job waits for the removal of its fork. The leader removes what is left.
	removalLimit = 2 * time.Minute
	// watchLimit is how long a job tries to follow a step while no server answers.
	watchLimit = 2 * time.Minute
)

// Result is what a rehearsal within a job has found.
type Result struct {
	// Report is nil unless the new versions were deployed in the fork.
	Report *Report
	// Err is nil if the rehearsal has passed.
	Err error
	// IsHarmful says that the new versions are the cause of Err.
	IsHarmful bool
	// IsVoid says that Err tells nothing about the new versions, and that another try would not either.
	IsVoid bool
	// LastLines has the end of the output of a new version that has failed, and may be empty.
	LastLines string
}

// steps submits the steps of a job, and remembers how they have ended.
type steps struct {
	*job.Job
	hasFork bool
	last    *jobpb.Job // nil if the cluster has not taken the last step
}

// InJob rehearses in a stage, prints the report, and removes the fork. The builds are those of an update, or else nil. If
// the job goes on after a void result, the stage counts as skipped.
func InJob(ctx context.Context, j *job.Job, trials *Trials, builds []*jobpb.Build) (result Result) {
	s := &steps{Job: j}
	r := &Rehearsal{Conn: j.Conn, Spec: j.Spec, RunJob: s.run, Trials: trials}
	fork := r.Begin()
	j.UpdateStage(jobpb.RehearsalStage, "", jobpb.StageState_STAGE_STATE_RUNNING, "")
	j.Log.Heading(jobpb.RehearsalStage)
	j.Printf("Rehearsing in %s, an offline fork of %s.\n", fork, j.Spec.GetWorkspace())
	result.Report, result.Err = r.Run(ctx, builds)
	if result.Report != nil {
		result.Err = result.Report.Err()
	}
	s.judge(ctx, &result)
	s.remove(ctx, r.steps.Remove)
	state, message := jobpb.StageState_STAGE_STATE_FAILED, fmt.Sprint(result.Err)
	switch {
	case result.Err == nil:
		state, message = jobpb.StageState_STAGE_STATE_SUCCEEDED, result.Report.Summary()
	case result.IsVoid && !j.Spec.OnlyRehearses():
		state = jobpb.StageState_STAGE_STATE_SKIPPED
	}
	j.UpdateStage(jobpb.RehearsalStage, "", state, message)
	if result.Report != nil {
		j.Log.Heading("result of the rehearsal")
		_ = result.Report.Write(j.Output()) // A job's output takes everything.
	}
	return result
}

// judge finds out whose fault the result's error is. A step says nothing if it was canceled or interrupted, or has failed
// before it deployed a new version.
func (s *steps) judge(ctx context.Context, result *Result) {
	hasFailed := s.last.GetState() == jobpb.State_STATE_FAILED && !s.last.GetInterrupted()
	switch {
	case result.Err == nil || ctx.Err() != nil:
	case errors.Is(result.Err, ErrNoFork):
		isRefused := !s.hasFork && errs.Is(result.Err, errs.Conflict)
		result.IsVoid = isRefused || hasFailed
	case errors.Is(result.Err, ErrProvesNothing):
		result.IsVoid = true
	default:
		isDeployment := func(stage *jobpb.Stage) bool { return stage.GetName() == "prepare" || stage.GetName() == "deploy" }
		result.IsHarmful = (hasFailed && slices.ContainsFunc(s.last.GetStages(), isDeployment)) || result.Report != nil
		for _, stage := range s.last.GetStages() {
			if stage.GetName() == jobpb.OutputStage {
				result.LastLines = stage.GetMessage()
			}
		}
	}
}

// remove removes the fork, also after a user has canceled the job.
func (s *steps) remove(ctx context.Context, removal *jobpb.Spec) {
	if !s.hasFork {
		return
	}
	if errors.Is(context.Cause(ctx), job.ErrCanceled) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), removalLimit)
		defer cancel()
	}
	if _, err := s.run(ctx, removal); err != nil {
		s.Printf("Warning: workspace %s is not removed yet, and the cluster will try again: %v\n", removal.GetWorkspace(), err)
	}
}

// run implements Rehearsal.RunJob. It copies the step's output to that of the job.
func (s *steps) run(ctx context.Context, spec *jobpb.Spec) (*jobpb.Job, error) {
	api := jobpb.NewJobServiceClient(s.Conn)
	spec.StepOf = s.Fence
	spec.Target = &jobpb.Target{RunnerId: s.RunnerID}
	answer, err := api.Submit(ctx, &jobpb.SubmitRequest{Id: ids.New(), Spec: spec})
	s.last = answer.GetJob()
	if err != nil {
		return nil, err
	}
	s.hasFork = true
	position := &jobpb.WatchRequest{Id: s.last.GetId()}
	isTemporary := func(err error) bool { return errs.Is(err, errs.Unavailable) }
	policy := resume.Policy{MinPause: 50 * time.Millisecond, MaxPause: 2 * time.Second, Limit: watchLimit, Retry: isTemporary}
	err = policy.Run(ctx, func(ctx context.Context, progress func()) error { return s.watch(ctx, api, position, progress) })
	switch {
	case ctx.Err() != nil:
		return s.last, context.Cause(ctx)
	case err != nil:
		return s.last, fmt.Errorf("follow job %s: %w", position.GetId(), err)
	case s.last.GetState() == jobpb.State_STATE_FAILED:
		return s.last, errs.New(errs.Conflict, "%s", s.last.GetError())
	case s.last.GetState() == jobpb.State_STATE_CANCELED:
		return s.last, errs.New(errs.Conflict, "job %s was canceled: %s", position.GetId(), s.last.GetError())
	}
	return s.last, nil
}

// watch reads one stream of a step's updates, and advances the position.
func (s *steps) watch(ctx context.Context, api jobpb.JobServiceClient, position *jobpb.WatchRequest, progress func()) error {
	stream, err := api.Watch(ctx, position)
	if err != nil {
		return err
	}
	err = resume.Each(stream.Recv, func(update *jobpb.WatchResponse) error {
		progress()
		if step := update.GetJob(); step != nil {
			s.last = step
			s.Progress(jobpb.RehearsalStage)(step.GetWaiting())
		}
		if output := update.GetOutput(); len(output) > 0 {
			s.Printf("%s", output)
			position.Attempt = update.GetAttempt()
			position.OutputOffset = update.GetOutputOffset() + uint64(len(output))
		}
		return nil
	})
	if err == nil && s.last.GetEndedAt() == nil {
		return errs.New(errs.Unavailable, "the stream has ended before the job")
	}
	return err
}
