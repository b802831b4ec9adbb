package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"waypoint/api/jobpb"
	"waypoint/command/cli"
	"waypoint/errs"
	"waypoint/internal/resume"
	"waypoint/runner/projectfile"
)

// importUndoLimit is how long a failed import waits for its job to end, and for the old host to answer.
const importUndoLimit = 3 * time.Minute

// finish moves the site, or leaves it running on the old host.
func (i *importer) finish(ctx context.Context, approve *cli.Approval) error {
	question := fmt.Sprintf("Stop %s, discard the trial, and start the site here? "+
		"Visitors reach it again when you have changed DNS.", i.dir.Source)
	if err := approve.Confirm(i.env, question); err != nil {
		return err
	}
	if err := i.prepare(ctx); err != nil {
		return err
	}
	if err := i.checkDomains(ctx); err != nil {
		return err
	}
	// From here on, a signal must not end the command before it has started one of the two sites.
	interruptible, stop := i.env.Interruptible(ctx, jobSignals()...)
	defer stop()
	err := i.stopOld(ctx)
	if err == nil {
		err = i.plan.Recheck(interruptible)
	}
	if err == nil {
		err = i.copyVolumes(interruptible, false)
	}
	if err := cmp.Or(err, i.checkStopped(interruptible)); err != nil {
		return errors.Join(err, i.startOld(ctx))
	}
	if err := i.up(ctx, projectfile.DefaultWorkspace); err != nil {
		return i.undo(ctx, err)
	}
	return i.conclude(ctx)
}

func (i *importer) stopOld(ctx context.Context) error {
	running, err := i.site.Running(ctx)
	if err != nil {
		return err
	}
	for _, id := range running {
		if !slices.Contains(i.dir.Stopped, id) {
			i.dir.Stopped = append(i.dir.Stopped, id)
		}
	}
	if err := i.dir.Save(); err != nil {
		return err
	}
	i.notef("Stopping the old containers.")
	return i.site.Stop(ctx, running)
}

func (i *importer) checkStopped(ctx context.Context) error {
	running, err := i.site.Running(ctx)
	if len(running) > 0 {
		return errs.New(errs.Conflict, "container %s runs again on the old host, and what it writes does not move: "+
			"turn off what has started it", running[0])
	}
	return err
}

func (i *importer) startOld(ctx context.Context) error {
	isAway := func(err error) bool { return errs.Is(err, errs.Unavailable) }
	policy := resume.Policy{MinPause: minStreamPause, MaxPause: maxStreamPause, Limit: importUndoLimit, Retry: isAway}
	err := policy.Run(ctx, func(ctx context.Context, _ func()) error { return i.site.Start(ctx, i.dir.Stopped) })
	if err != nil {
		return fmt.Errorf("start the old containers: %w", err)
	}
	i.notef("The site has not moved, and its old containers run again.")
	i.dir.Stopped = nil
	return i.dir.Save()
}

// undo returns to the old host after the deployment has failed, or after the command has lost sight of it. Two sites
// that both take writes cannot be merged, so the cluster must first confirm that the job has not succeeded.
func (i *importer) undo(ctx context.Context, cause error) error {
	policy := resume.Policy{MinPause: minStreamPause, MaxPause: time.Second, Limit: importUndoLimit}
	cancelErr := policy.Run(ctx, func(ctx context.Context, _ func()) error { return i.cancelJobs(ctx) })
	record, err := i.record(ctx)
	if err := cmp.Or(cancelErr, err); err != nil {
		return errors.Join(cause, fmt.Errorf("find out whether the site runs here: %w", err))
	}
	if record.GetFinished() {
		return i.conclude(ctx)
	}
	if errs.Is(cause, errs.Canceled) {
		cause = cli.ErrInterrupted // Its message says that the job still runs.
	}
	opts, env := i.jobs()
	sel := i.in(projectfile.DefaultWorkspace)
	started, err := deploymentsToDestroy(ctx, i.cc, sel.Ref(), nil)
	if err == nil {
		err = opts.destroy(ctx, env, i.cc, sel, started)
	}
	return errors.Join(cause, err, i.startOld(ctx))
}

// cancelJobs cancels the jobs of the import. It returns nil once they have ended.
func (i *importer) cancelJobs(ctx context.Context) error {
	api := jobpb.NewJobServiceClient(i.cc)
	unfinished := []jobpb.State{jobpb.State_STATE_QUEUED, jobpb.State_STATE_RUNNING}
	reply, err := api.List(ctx, &jobpb.ListRequest{Project: i.dir.Project, States: unfinished})
	for _, job := range reply.GetJobs() {
		if job.GetSpec().GetImport() != nil {
			_, err := api.Cancel(ctx, &jobpb.CancelRequest{Id: job.GetId()})
			return errors.Join(err, errs.New(errs.Conflict, "job %s has not ended", job.GetId()))
		}
	}
	return err
}

// conclude does what is left once the site runs here. None of that can undo the move, so failures are warnings
// unless visitors would notice them.
func (i *importer) conclude(ctx context.Context) error {
	warn := func(what string, err error) {
		if err != nil {
			i.notef("Warning: %s: %v", what, err)
		}
	}
	err := i.addHostnames(ctx)
	warn("the next boot of the old host may start its containers", i.site.KeepStopped(ctx, i.dir.Stopped))
	i.dir.Stopped = nil
	warn("save the record of the import", errors.Join(i.dir.Save(), i.dir.RemoveStamps()))
	warn("check the old host", i.checkStopped(ctx))
	err = errors.Join(err, i.report(ctx, projectfile.DefaultWorkspace))
	// The removal is quiet, so that the records stay on the screen.
	quiet := *i.env
	quiet.Stdout, quiet.Stderr = io.Discard, io.Discard
	warn("remove workspace "+trialWorkspace, i.removeTrial(ctx, &quiet))
	return err
}
