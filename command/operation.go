package command

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/posener/complete"

	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/internal/ids"
	"waypoint/runner"
	"waypoint/runner/projectfile"
)

// jobFlags holds the flags of a command that submits a job and waits for it.
type jobFlags struct {
	scope      *scope
	conn       *connection
	log        *logging
	remote     bool
	detach     bool
	supersede  bool
	shareData  bool
	host       string
	labels     map[string]string
	folder     string
	ref        string
	entrypoint string
	sends      bool            // the project's directory, for the job
	needs      []string        // files that are sent with it even if they are ignored
	project    *runner.Project // for the local runner; nil: the job evaluates the file
}

const operationHelp = `By default the job runs on this machine, in the project's directory, on a runner inside this command. Ctrl-C cancels the job; a second Ctrl-C exits immediately. The end of the terminal or SSH connection cancels it too, unless the command was started with nohup. While another job works on the same app in the same workspace, it waits.

With -remote the job runs on one of the cluster's runners ("waypoint runner agent"). The project's directory is sent to it, without .git and what .dockerignore and Git leave out; files that have not changed are not sent again. With -project=NAME or -ref, the runner takes the project from its Git repository instead (see "waypoint project apply"), and with -folder from a directory on its host. Ctrl-C leaves the job running.`

// projectJob is job for a command that newer runs can replace.
func (f *flags) projectJob() *jobFlags {
	o := f.job()
	f.Bool(&o.supersede, "supersede", "cancel queued jobs whose work this one includes")
	f.String(&o.ref, "ref", "", complete.PredictAnything, "with -remote: use this `branch`, tag or commit of the project's Git repository; default: the branch that the workspace follows")
	return o
}

func (f *flags) job() *jobFlags {
	o := &jobFlags{}
	o.scope = f.scope("only this `app`; default: all apps of the project", "the `workspace`; default: \"default\"")
	f.List(&o.scope.vars, "var", complete.PredictAnything, "`name=value` for a variable of the project file; may be repeated")
	f.List(&o.scope.varFiles, "var-file", complete.PredictFiles("*"), "`file` with name = value lines; may be repeated")
	f.Bool(&o.remote, "remote", "run the job on a runner of the cluster")
	f.Bool(&o.detach, "detach", "with -remote: print the job's ID and do not wait")
	f.String(&o.host, "host", "", complete.PredictAnything, "with -remote: use a runner on this `host`")
	f.Map(&o.labels, "runner-label", "with -remote: use a runner with the label `key=value`; may be repeated")
	f.String(&o.folder, "folder", "", complete.PredictDirs("*"), "with -remote: use this directory (`dir`) on the runner's host, and send nothing")
	f.String(&o.entrypoint, "entrypoint", "", complete.PredictFiles("*"), "`path` of waypoint-entrypoint; default: next to this program, then in PATH")
	o.log = f.logging("error")
	o.conn = f.callFlags()
	return o
}

// startsInstances adds the flag of the commands that start instances.
func (o *jobFlags) startsInstances(f *flags) *jobFlags {
	f.Bool(&o.shareData, "share-data", "start apps although another app or container is writing to their volumes or directories; most databases do not survive that")
	return o
}

// spec returns the job without the fields that only some operations have.
func (o *jobFlags) spec(env *Env, op jobpb.Operation, sel *selection) (*jobpb.Spec, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	spec := &jobpb.Spec{Operation: op, Project: sel.project, App: sel.app, Workspace: sel.workspace, Target: &jobpb.Target{}, ShareData: o.shareData}
	if o.remote {
		spec.Target.Host, spec.Target.Labels = o.host, o.labels
		spec.Folder = o.folder
	}
	if sel.file == nil {
		return spec, nil
	}
	if !o.remote {
		spec.Folder = sel.file.Dir
	}
	var err error
	if sel.file.Shell != nil {
		spec.Variables, err = o.scope.composeValues(env, sel.file)
	} else {
		spec.Variables, err = o.scope.values(env, sel.file.Path)
	}
	return spec, err
}

func (o *jobFlags) check() error {
	if o.remote {
		return nil
	}
	switch {
	case o.detach:
		return usagef("-detach needs -remote: without it, the job runs inside this command")
	case o.host != "" || len(o.labels) > 0:
		return usagef("-host and -runner-label need -remote")
	case o.folder != "":
		return usagef("-folder needs -remote: select a local project with -p")
	case o.ref != "":
		return usagef("-ref needs -remote: without it, the job uses the project's directory as it is")
	}
	return nil
}

// checkFile evaluates the project file to report a mistake before submitting, and keeps the
// result for a local runner. It cannot check a file on another host. It returns the variables for
// which only the cluster may have a value.
func (o *jobFlags) checkFile(ctx context.Context, env *Env, sel *selection, spec *jobpb.Spec) (missing []string, err error) {
	if o.folder != "" || spec.GetSource() != nil {
		return nil, nil
	}
	if sel.file == nil {
		return nil, usagef("the file of project %s is not in this directory or its parents: pass its path with -p, or use -remote and name its Git repository with \"waypoint project apply %s -git=URL\"", spec.GetProject(), spec.GetProject())
	}
	options := projectfile.Options{Workspace: spec.GetWorkspace(), Given: spec.GetVariables(), Environ: env.Environ, Name: sel.project, Temporary: o.remote}
	if missing, err = projectfile.MissingVariables(sel.file.Path, options); err != nil {
		return nil, err
	}
	if !o.remote {
		if len(missing) == 0 {
			o.project, err = runner.LoadProject(ctx, spec)
		} else if sel.file.Shell != nil {
			return nil, nil // the job names the line, unless the cluster has the values
		}
		return missing, err
	}
	options.Placeholders = len(missing) > 0
	project, err := projectfile.LoadProject(sel.file.Path, options)
	if err != nil && len(missing) > 0 {
		return missing, nil // a placeholder may be the reason
	}
	if err != nil {
		return nil, err
	}
	defer project.Close()
	o.needs = project.Needs
	return missing, checkSendable(project)
}

// submit registers the project, starts a local runner unless the job is remote,
// submits the job and waits until it has ended.
func (o *jobFlags) submit(ctx context.Context, env *Env, cc Conn, sel *selection, spec *jobpb.Spec) error {
	submitCtx, stop := env.interruptible(ctx, jobSignals()...)
	stopOnce := sync.OnceFunc(stop)
	defer stopOnce()

	if sel.file != nil {
		request := &projectpb.ApplyProjectRequest{Name: sel.project, Apps: sel.file.Apps}
		reply, err := projectpb.NewProjectServiceClient(cc).ApplyProject(submitCtx, request)
		if err != nil {
			return interruptedOr(submitCtx, fmt.Errorf("register project %s: %w", sel.project, err))
		}
		if missing := withoutValue(sel.missing, reply.GetProject()); len(missing) > 0 && !o.remote { // a runner's environment may have them
			return errs.New(errs.Invalid, "%s", missing[0])
		}
	}
	if o.sends {
		if err := o.sendFolder(submitCtx, env, cc, sel, spec); err != nil {
			return interruptedOr(submitCtx, err)
		}
	}
	local := &localRunner{}
	if !o.remote {
		var err error
		if local, err = o.startRunner(submitCtx, ctx, env); err != nil {
			return interruptedOr(submitCtx, err)
		}
		defer local.stop()
		spec.Target.RunnerId = local.id
	}
	api := jobpb.NewJobServiceClient(cc)
	reply, err := api.Submit(submitCtx, &jobpb.SubmitRequest{Spec: spec, Id: ids.New(), Supersede: o.supersede})
	if err != nil {
		return interruptedOr(submitCtx, fmt.Errorf("submit the job: %w", err))
	}
	id := reply.GetJob().GetId()
	if o.detach {
		return o.detached(env, reply)
	}
	w := &jobView{env: env, cc: cc, id: id, json: o.conn.json, runner: local.done, interrupt: detachOnInterrupt(id)}
	if !o.remote {
		w.interrupt = cancelOnInterrupt(ctx, env, api, id)
	}
	stopOnce()
	if err := o.follow(ctx, env, w); err != nil || o.conn.json || spec.GetOperation() != jobpb.Operation_OPERATION_UP {
		return err
	}
	status, err := deploymentpb.NewDeploymentServiceClient(cc).Status(ctx, &deploymentpb.StatusRequest{App: sel.ref()})
	if err != nil {
		fmt.Fprintf(env.Stderr, "Warning: cannot look up the URLs: %v\n", err)
		return nil // the job has succeeded
	}
	return showURLs(env.Stdout, status.GetApps())
}

func (o *jobFlags) follow(ctx context.Context, env *Env, w *jobView) error {
	began := env.Now()
	job, err := w.run(ctx)
	if err != nil {
		return err
	}
	if err := cmp.Or(jobError(job), checkOrphansRemoved(job)); err != nil || o.conn.json {
		return err
	}
	took := env.Now().Sub(began)
	if job.GetEndedAt() != nil && job.GetCreatedAt() != nil {
		took = job.GetEndedAt().AsTime().Sub(job.GetCreatedAt().AsTime())
	}
	_, err = fmt.Fprintf(env.Stdout, "%s in %s.\n", env.style(env.Stdout).Good("Done"), amount.Took(took))
	return err
}

func (o *jobFlags) detached(env *Env, reply *jobpb.SubmitResponse) error {
	if o.conn.json {
		return output.Message(env.Stdout, reply)
	}
	fmt.Fprintln(env.Stderr, "Job submitted. Follow it with \"waypoint job watch\" and this ID:")
	_, err := fmt.Fprintln(env.Stdout, reply.GetJob().GetId())
	return err
}

// cancelOnInterrupt handles interrupts of a command that runs the job itself.
func cancelOnInterrupt(ctx context.Context, env *Env, api jobpb.JobServiceClient, id string) func(int, func(string)) error {
	return func(count int, notify func(string)) error {
		if count > 1 {
			env.Exit(codeFailed)
		}
		notify("canceling; press Ctrl-C again to exit immediately")
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		if _, err := api.Cancel(ctx, &jobpb.CancelRequest{Id: id}); err != nil {
			return fmt.Errorf("cancel job %s: %w", id, err)
		}
		return nil
	}
}

// localRunner is the runner inside this command.
type localRunner struct {
	id   string
	done <-chan error // receives the result of its Run; nil without a runner
	stop func()       // stops it and waits
}

// startRunner starts a runner that runs until stop is called or ctx ends, and waits
// until it is connected or startCtx ends.
func (o *jobFlags) startRunner(startCtx, ctx context.Context, env *Env) (*localRunner, error) {
	logger, err := o.log.logger(env, "runner")
	if err != nil {
		return nil, err
	}
	t, err := o.conn.target(env)
	if err != nil {
		return nil, err
	}
	r, err := env.NewRunner(t, runner.Config{
		Name: "cli@" + env.Host, Host: env.Host, Local: true, Slots: 1,
		EntrypointBinary: env.entrypointBinary(o.entrypoint), Project: o.project, Logger: logger,
	})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	done, finished := make(chan error, 1), make(chan struct{})
	go func() {
		defer close(finished)
		done <- r.Run(ctx)
	}()
	stop := func() {
		cancel()
		<-finished
	}
	select {
	case <-r.Attached():
		return &localRunner{id: r.ID(), done: done, stop: stop}, nil
	case err = <-done:
		err = fmt.Errorf("start a runner: %w", err)
	case <-startCtx.Done():
		err = startCtx.Err()
	}
	stop()
	return nil, err
}

// interruptedOr returns errInterrupted if that is why ctx has ended, otherwise err.
func interruptedOr(ctx context.Context, err error) error {
	if context.Cause(ctx) == errInterrupted {
		return errInterrupted
	}
	return err
}

// unknownDeployment is the error for a deployment that cannot be destroyed.
func unknownDeployment(text string) error {
	return errs.New(errs.NotFound, "no deployment %s; list deployments with \"waypoint deployment list\"", text)
}

// on returns the flags for something that exists only on one host; "": on any.
func (o *jobFlags) on(env *Env, host string) *jobFlags {
	here := *o
	if host != "" && (o.remote || host != env.Host) {
		here.remote, here.host = true, host
	}
	return &here
}
