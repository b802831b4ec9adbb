package command

import (
	"context"
	"fmt"
	"time"

	"waypoint/api/previewpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/resume"
	"waypoint/internal/task"
)

// previewFollower shows what the cluster does about one preview.
type previewFollower struct {
	env     *cli.Env
	cc      cli.Conn
	json    bool
	project string
	number  uint64

	shownJob, shownProblem string
}

// until shows the preview's jobs and problems until a condition holds. It returns the preview as it is then. A preview
// that does not exist is nil.
func (f *previewFollower) until(ctx context.Context, holds func(*previewpb.Preview) bool) (*previewpb.Preview, error) {
	var pause time.Duration
	for {
		p, err := f.readAfter(ctx, pause)
		if err != nil || holds(p) {
			return p, err
		}
		pause = min(max(2*pause, minStreamPause), maxStreamPause)
		if p.GetProblem() != "" && p.GetProblem() != f.shownProblem {
			f.shownProblem = p.GetProblem()
			fmt.Fprintln(f.env.Stderr, output.Escape(describePreviewProblem(p)))
		}
		if !p.GetWorking() || p.GetJobId() == f.shownJob {
			continue
		}
		f.shownJob = p.GetJobId()
		view := &jobView{env: f.env, cc: f.cc, id: f.shownJob, json: f.json, interrupt: detachOnInterrupt(f.shownJob)}
		if _, err := view.run(ctx); err != nil && !errs.Is(err, errs.NotFound) {
			return nil, err
		}
		pause = 0
	}
}

// readAfter waits, and then returns the preview or nil. It outlasts a change of the leader.
func (f *previewFollower) readAfter(ctx context.Context, pause time.Duration) (*previewpb.Preview, error) {
	ctx, stop := f.env.Interruptible(ctx, jobSignals()...)
	defer stop()
	if err := task.Sleep(ctx, pause); err != nil {
		return nil, interruptedOr(ctx, err)
	}
	var reply *previewpb.ListResponse
	retry := func(err error) bool { return errs.Is(err, errs.Unavailable) }
	policy := resume.Policy{MinPause: minStreamPause, MaxPause: maxStreamPause, Limit: streamRetryLimit, Retry: retry}
	err := policy.Run(ctx, func(ctx context.Context, _ func()) (err error) {
		reply, err = listPreviews(ctx, f.cc, f.project, f.number)
		return err
	})
	if err != nil || len(reply.GetPreviews()) == 0 {
		return nil, interruptedOr(ctx, err)
	}
	return reply.GetPreviews()[0], nil
}

// awaitRemoval waits while the preview is being removed. It returns an error if a try of the removal fails.
func (f *previewFollower) awaitRemoval(ctx context.Context) error {
	isRemoving := func(p *previewpb.Preview) bool { return p.GetState() == previewpb.State_STATE_REMOVING }
	p, err := f.until(ctx, func(p *previewpb.Preview) bool { return !isRemoving(p) || p.GetProblem() != "" })
	if err == nil && isRemoving(p) {
		return errs.New(errs.Conflict, "remove preview %s", describePreviewProblem(p))
	}
	return err
}
