package command

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/execpb"
	"waypoint/api/jobpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/command/rehearsal"
	"waypoint/errs"
	"waypoint/runner/probe"
)

// withRehearseFlag adds -rehearse, for commands that deploy new versions. It returns its receiver.
func (opts *jobFlags) withRehearseFlag(f *cli.Flags) *jobFlags {
	f.Bool(&opts.rehearses, "rehearse", "change nothing: deploy in a temporary offline fork, "+
		"and exit with 1 if that fails or if recently visited paths get a worse status")
	return opts
}

// rehearse is like submit, but runs the job in an offline fork of its workspace, and reports what the job has changed.
// If this command is killed, the leader removes the fork.
func (opts *jobFlags) rehearse(ctx context.Context, env *cli.Env, cc cli.Conn, sel *cli.Selection, spec *jobpb.Spec) error {
	if opts.detach || spec.GetKeepFailed() {
		return cli.Usagef("-rehearse excludes -detach and -keep-failed, because this command tries the fork and removes it")
	}
	source, err := inspectWorkspace(ctx, cc, sel.Project, sel.Workspace)
	if err != nil {
		return err
	}
	r := &rehearser{env: env, cc: cc, deploying: opts, forking: opts.onHost(env, source.GetHost()), fork: *sel}
	r.forking.sendsFolder = false
	r.fork.Workspace = jobpb.RehearsalPrefix + strings.ToLower(rand.Text()[:6])
	r.removeAbandoned(ctx)
	fmt.Fprintf(env.Stderr, "Rehearsing in %s, an offline fork of %s.\n", r.fork.Workspace, sel.Workspace)

	interruptible, stop := env.Interruptible(ctx, jobSignals()...)
	defer stop()
	report, err := r.run(ctx, interruptible, sel.Workspace, spec)
	r.remove(ctx, r.fork.Workspace)
	if err != nil {
		return interruptedOr(interruptible, fmt.Errorf("rehearse: %w", err))
	}
	if opts.conn.JSON {
		err = json.NewEncoder(env.Stdout).Encode(map[string]any{"rehearsal": report})
	} else {
		err = report.Write(env.Stdout)
	}
	if err != nil {
		return err
	}
	return report.Err()
}

// rehearser runs the jobs of one rehearsal.
type rehearser struct {
	env       *cli.Env
	cc        cli.Conn
	deploying *jobFlags // for the job that is rehearsed
	forking   *jobFlags // for the jobs that make and remove the fork
	fork      cli.Selection
}

// run makes the fork, and runs the job between two rounds of requests. Jobs handle signals themselves, so only the
// other steps get the context that ends with a signal.
func (r *rehearser) run(ctx, interruptible context.Context, from string, spec *jobpb.Spec) (*rehearsal.Report, error) {
	sample, err := probe.TakeSample(interruptible, r.cc, &apppb.Ref{Project: r.fork.Project, Workspace: from})
	if err != nil {
		return nil, err
	}
	if err := r.makeFork(ctx, from); err != nil {
		return nil, fmt.Errorf("start the serving versions in a fork: %w", err)
	}
	before, err := sample.Request(interruptible, execpb.NewExecClient(r.cc), r.fork.Ref(), sample.Paths)
	if err != nil {
		return nil, err
	}
	spec.Workspace = r.fork.Workspace
	spec.Rehearsal = true
	if err := r.deploying.submit(ctx, r.env, r.cc, &r.fork, spec); err != nil {
		return nil, err
	}
	after, err := sample.Request(interruptible, execpb.NewExecClient(r.cc), r.fork.Ref(), sample.Paths)
	if err != nil {
		return nil, err
	}
	ended, err := jobpb.NewJobServiceClient(r.cc).Get(interruptible, &jobpb.GetRequest{Id: r.deploying.jobID})
	if err != nil {
		return nil, fmt.Errorf("get job %s: %w", r.deploying.jobID, err)
	}
	return rehearsal.NewReport(ended.GetJob(), sample, before, after), nil
}

func (r *rehearser) makeFork(ctx context.Context, from string) error {
	spec := &jobpb.Spec{
		Operation:   jobpb.Operation_OPERATION_WORKSPACE_FORK,
		Fork:        &jobpb.ForkWork{From: from},
		Rehearsal:   true,
		MaxAttempts: 1,
	}
	if err := r.forking.submitForWorkspace(ctx, r.env, r.cc, &r.fork, spec); err != nil {
		return err
	}
	made, err := inspectWorkspace(ctx, r.cc, r.fork.Project, r.fork.Workspace)
	if err == nil && !made.GetContents().GetFork().GetIsRehearsal() { // Release 0.3 has ignored the field.
		return errs.New(errs.Unimplemented, "%s", jobpb.RehearsalNeedsUpgrade)
	}
	return err
}

// remove destroys a fork if it exists, which cancels its jobs. It reports whether the fork is gone.
func (r *rehearser) remove(ctx context.Context, workspace string) bool {
	_, err := inspectWorkspace(ctx, r.cc, r.fork.Project, workspace)
	if errs.Is(err, errs.NotFound) || errs.Is(err, errs.PermissionDenied) {
		return errs.Is(err, errs.NotFound)
	}
	sel := &cli.Selection{Project: r.fork.Project, Workspace: workspace}
	spec := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_WORKSPACE_DESTROY}
	err = r.forking.submitForWorkspace(ctx, r.env, r.cc, sel, spec)
	if err != nil {
		fmt.Fprintf(r.env.Stderr, "Warning: workspace %s is not removed yet, and the cluster will try again: %s\n",
			workspace, output.Escape(err.Error()))
	}
	return err == nil
}

// removeAbandoned removes the forks of killed commands, if the leader has found no runner for that.
func (r *rehearser) removeAbandoned(ctx context.Context) {
	api := jobpb.NewJobServiceClient(r.cc)
	request := &jobpb.ListRequest{Project: r.fork.Project, States: []jobpb.State{jobpb.State_STATE_QUEUED}}
	queued, _ := api.List(ctx, request) // The next rehearsal tries again.
	for _, job := range queued.GetJobs() {
		spec := job.GetSpec()
		isRemoval := spec.GetRehearsal() && spec.GetOperation() == jobpb.Operation_OPERATION_WORKSPACE_DESTROY
		if isRemoval && !r.forking.remote && r.remove(ctx, spec.GetWorkspace()) {
			_, _ = api.Cancel(ctx, &jobpb.CancelRequest{Id: job.GetId()}) // It has nothing left to do.
		}
	}
}
