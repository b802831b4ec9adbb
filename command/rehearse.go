package command

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"google.golang.org/protobuf/proto"

	"waypoint/api/jobpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/runner/rehearsal"
)

// withRehearseFlag adds -rehearse, for commands that deploy new versions. It returns its receiver.
func (opts *jobFlags) withRehearseFlag(f *cli.Flags) *jobFlags {
	f.Bool(&opts.rehearses, "rehearse",
		"test the deployment in a temporary offline fork, and change nothing; exit with 1 if it fails, "+
			"deletes a lot of data, or makes recently visited paths return a worse status")
	return opts
}

// rehearse is like submit, but the cluster only tries the job in an offline fork of its workspace.
func (opts *jobFlags) rehearse(ctx context.Context, env *cli.Env, cc cli.Conn, sel *cli.Selection, spec *jobpb.Spec) error {
	if spec.GetKeepFailed() {
		return cli.Usagef("-rehearse excludes -keep-failed, because the fork is removed")
	}
	source, err := inspectWorkspace(ctx, cc, sel.Project, sel.Workspace)
	if err != nil {
		return err
	}
	r := &rehearser{env: env, cc: cc, sel: *sel, deploying: opts, forking: opts.onHost(env, source.GetHost())}
	r.forking.sendsFolder = false
	r.forking.detach = false
	r.removeAbandoned(ctx)
	if !source.GetRehearses() {
		return r.drive(ctx, jobpb.NewRehearsal(spec))
	}
	failure := opts.submit(ctx, env, cc, sel, jobpb.NewRehearsal(spec))
	report := opts.job.GetReport().GetRehearsal()
	hasPassed := opts.job.GetState() == jobpb.State_STATE_SUCCEEDED // It has no report if there is nothing to update.
	if opts.conn.JSON && (report != nil || hasPassed) {
		return cmp.Or(failure, r.show(rehearsal.FromRecord(report)))
	}
	return failure
}

// rehearser submits the jobs in the forks of rehearsals.
type rehearser struct {
	env       *cli.Env
	cc        cli.Conn
	sel       cli.Selection // of the workspace that is rehearsed
	deploying *jobFlags     // for the job that is rehearsed
	forking   *jobFlags     // for the jobs that make and remove the fork
}

func (r *rehearser) show(report *rehearsal.Report) error {
	if r.deploying.conn.JSON {
		return json.NewEncoder(r.env.Stdout).Encode(map[string]any{"rehearsal": report})
	}
	return report.Write(output.Escaping(r.env.Stdout))
}

// drive takes the place of the job that rehearses, which servers before release 0.6 do not know. If this command is
// killed, the leader removes the fork.
func (r *rehearser) drive(ctx context.Context, spec *jobpb.Spec) error {
	if r.deploying.detach {
		return errs.New(errs.Unimplemented, `-rehearse with -detach needs release 0.6 on all servers: see "waypoint operator upgrade check"`)
	}
	// Jobs handle signals themselves, so only the other steps get the context that ends with a signal.
	runJob := func(_ context.Context, step *jobpb.Spec) (*jobpb.Job, error) { return r.runStep(ctx, spec, step) }
	tried := &rehearsal.Rehearsal{Conn: r.cc, Spec: spec, RunJob: runJob}
	fork := tried.Begin()
	fmt.Fprintf(r.env.Stderr, "Rehearsing in %s, an offline fork of %s.\n", fork, r.sel.Workspace)
	interruptible, stop := r.env.Interruptible(ctx, jobSignals()...)
	defer stop()
	report, err := tried.Run(interruptible, nil)
	r.remove(ctx, fork)
	if err != nil {
		return interruptedOr(interruptible, fmt.Errorf("rehearse: %w", err))
	}
	return cmp.Or(r.show(report), report.Err())
}

func (r *rehearser) runStep(ctx context.Context, whole, step *jobpb.Spec) (*jobpb.Job, error) {
	fork := r.sel
	fork.Workspace = step.GetWorkspace()
	if !step.BeginsRehearsal() {
		step.Target = proto.CloneOf(whole.GetTarget())
		err := r.deploying.submit(ctx, r.env, r.cc, &fork, step)
		return r.deploying.job, err
	}
	if err := r.forking.submitForWorkspace(ctx, r.env, r.cc, &fork, step); err != nil {
		return nil, err
	}
	made, err := inspectWorkspace(ctx, r.cc, fork.Project, fork.Workspace)
	if err == nil && !made.GetContents().GetFork().GetIsRehearsal() { // Release 0.3 has ignored the field.
		err = errs.New(errs.Unimplemented, "%s", jobpb.RehearsalNeedsUpgrade)
	}
	return r.forking.job, err
}

// remove destroys a fork if it exists, which cancels its jobs. It reports whether the fork is gone.
func (r *rehearser) remove(ctx context.Context, workspace string) bool {
	_, err := inspectWorkspace(ctx, r.cc, r.sel.Project, workspace)
	if errs.Is(err, errs.NotFound) || errs.Is(err, errs.PermissionDenied) {
		return errs.Is(err, errs.NotFound)
	}
	sel := &cli.Selection{Project: r.sel.Project, Workspace: workspace}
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
	request := &jobpb.ListRequest{Project: r.sel.Project, States: []jobpb.State{jobpb.State_STATE_QUEUED}}
	queued, _ := api.List(ctx, request) // The next rehearsal tries again.
	for _, job := range queued.GetJobs() {
		spec := job.GetSpec()
		isRemoval := spec.GetRehearsal() && spec.GetOperation() == jobpb.Operation_OPERATION_WORKSPACE_DESTROY && !spec.IsStep()
		if isRemoval && !r.forking.remote && r.remove(ctx, spec.GetWorkspace()) {
			_, _ = api.Cancel(ctx, &jobpb.CancelRequest{Id: job.GetId()}) // It has nothing left to do.
		}
	}
}
