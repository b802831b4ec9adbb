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
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/internal/ids"
	"waypoint/runner"
	"waypoint/runner/projectfile"
)

// jobFlags holds the flags of a command that submits a job and waits for it.
type jobFlags struct {
	scope      *cli.Scope
	conn       *cli.Connection
	log        *cli.Logging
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

// newProjectJobFlags is job for a command that newer runs can replace.
func newProjectJobFlags(f *cli.Flags) *jobFlags {
	o := newJobFlags(f)
	f.Bool(&o.supersede, "supersede", "cancel queued jobs whose work this one includes")
	f.String(&o.ref, "ref", "", complete.PredictAnything, "with -remote: use this `branch`, tag or commit of the project's Git repository; default: the branch that the workspace follows")
	return o
}

func newJobFlags(f *cli.Flags) *jobFlags {
	o := &jobFlags{}
	o.scope = cli.ScopeFlags(f, "only this `app`; default: all apps of the project", cli.DefaultWorkspaceUsage)
	f.List(&o.scope.Vars, "var", complete.PredictAnything, "`name=value` for a variable of the project file; may be repeated")
	f.List(&o.scope.VarFiles, "var-file", complete.PredictFiles("*"), "`file` with name = value lines; may be repeated")
	f.Bool(&o.remote, "remote", "run the job on a runner of the cluster")
	f.Bool(&o.detach, "detach", "with -remote: print the job's ID and do not wait")
	f.String(&o.host, "host", "", complete.PredictAnything, "with -remote: use a runner on this `host`")
	f.Map(&o.labels, "runner-label", "with -remote: use a runner with the label `key=value`; may be repeated")
	f.String(&o.folder, "folder", "", complete.PredictDirs("*"), "with -remote: use this directory (`dir`) on the runner's host, and send nothing")
	f.String(&o.entrypoint, "entrypoint", "", complete.PredictFiles("*"), "`path` of waypoint-entrypoint; default: next to this program, then in PATH")
	o.log = cli.LogFlags(f, "error")
	o.conn = cli.CallFlags(f)
	return o
}

// startsInstances adds the flag of the commands that start instances.
func (o *jobFlags) startsInstances(f *cli.Flags) *jobFlags {
	f.Bool(&o.shareData, "share-data", "start apps although another app or container is writing to their volumes or directories; most databases do not survive that")
	return o
}

// spec returns the job without the fields that only some operations have.
func (o *jobFlags) spec(env *cli.Env, op jobpb.Operation, sel *cli.Selection) (*jobpb.Spec, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	spec := &jobpb.Spec{Operation: op, Project: sel.Project, App: sel.App, Workspace: sel.Workspace, Target: &jobpb.Target{}, ShareData: o.shareData}
	if o.remote {
		spec.Target.Host, spec.Target.Labels = o.host, o.labels
		spec.Folder = o.folder
	}
	if sel.File == nil {
		return spec, nil
	}
	if !o.remote {
		spec.Folder = sel.File.Dir
	}
	var err error
	if sel.File.Shell != nil {
		spec.Variables, err = o.scope.ComposeVariables(env, sel.File)
	} else {
		spec.Variables, err = o.scope.Variables(env, sel.File.Path)
	}
	return spec, err
}

func (o *jobFlags) check() error {
	if o.remote {
		return nil
	}
	switch {
	case o.detach:
		return cli.Usagef("-detach needs -remote: without it, the job runs inside this command")
	case o.host != "" || len(o.labels) > 0:
		return cli.Usagef("-host and -runner-label need -remote")
	case o.folder != "":
		return cli.Usagef("-folder needs -remote: select a local project with -p")
	case o.ref != "":
		return cli.Usagef("-ref needs -remote: without it, the job uses the project's directory as it is")
	}
	return nil
}

// checkFile evaluates the project file to report a mistake before submitting, and keeps the
// result for a local runner. It cannot check a file on another host. It returns the variables for
// which only the cluster may have a value.
func (o *jobFlags) checkFile(ctx context.Context, env *cli.Env, sel *cli.Selection, spec *jobpb.Spec) (missing []string, err error) {
	if o.folder != "" || spec.GetSource() != nil {
		return nil, nil
	}
	if sel.File == nil {
		return nil, cli.Usagef("the file of project %s is not in this directory or its parents: pass its path with -p, or use -remote and name its Git repository with \"waypoint project apply %s -git=URL\"", spec.GetProject(), spec.GetProject())
	}
	options := projectfile.Options{Workspace: spec.GetWorkspace(), Given: spec.GetVariables(), Environ: env.Environ, Name: sel.Project, Temporary: o.remote}
	if missing, err = projectfile.MissingVariables(sel.File.Path, options); err != nil {
		return nil, err
	}
	if !o.remote {
		if len(missing) == 0 {
			o.project, err = runner.LoadProject(ctx, spec)
		} else if sel.File.Shell != nil {
			return nil, nil // the job names the line, unless the cluster has the values
		}
		return missing, err
	}
	options.Placeholders = len(missing) > 0
	project, err := projectfile.LoadProject(sel.File.Path, options)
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
func (o *jobFlags) submit(ctx context.Context, env *cli.Env, cc cli.Conn, sel *cli.Selection, spec *jobpb.Spec) error {
	submitCtx, stop := env.Interruptible(ctx, jobSignals()...)
	stopOnce := sync.OnceFunc(stop)
	defer stopOnce()

	if sel.File != nil {
		request := &projectpb.ApplyProjectRequest{Name: sel.Project, Apps: sel.File.Apps}
		reply, err := projectpb.NewProjectServiceClient(cc).ApplyProject(submitCtx, request)
		if err != nil {
			return interruptedOr(submitCtx, fmt.Errorf("register project %s: %w", sel.Project, err))
		}
		if missing := withoutValue(sel.MissingVariables, reply.GetProject()); len(missing) > 0 && !o.remote { // a runner's environment may have them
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
	w := &jobView{env: env, cc: cc, id: id, json: o.conn.JSON, runner: local.done, interrupt: detachOnInterrupt(id)}
	if !o.remote {
		w.interrupt = cancelOnInterrupt(ctx, env, api, id)
	}
	stopOnce()
	if err := o.follow(ctx, env, w); err != nil || o.conn.JSON || spec.GetOperation() != jobpb.Operation_OPERATION_UP {
		return err
	}
	status, err := deploymentpb.NewDeploymentServiceClient(cc).Status(ctx, &deploymentpb.StatusRequest{App: sel.Ref()})
	if err != nil {
		fmt.Fprintf(env.Stderr, "Warning: cannot look up the URLs: %v\n", err)
		return nil // the job has succeeded
	}
	return showURLs(env.Stdout, status.GetApps())
}

func (o *jobFlags) follow(ctx context.Context, env *cli.Env, w *jobView) error {
	began := env.Now()
	job, err := w.run(ctx)
	if err != nil {
		return err
	}
	if err := cmp.Or(jobError(job), checkOrphansRemoved(job)); err != nil || o.conn.JSON {
		return err
	}
	took := env.Now().Sub(began)
	if job.GetEndedAt() != nil && job.GetCreatedAt() != nil {
		took = job.GetEndedAt().AsTime().Sub(job.GetCreatedAt().AsTime())
	}
	_, err = fmt.Fprintf(env.Stdout, "%s in %s.\n", env.Style(env.Stdout).Good("Done"), amount.Took(took))
	return err
}

func (o *jobFlags) detached(env *cli.Env, reply *jobpb.SubmitResponse) error {
	if o.conn.JSON {
		return output.Message(env.Stdout, reply)
	}
	fmt.Fprintln(env.Stderr, "Job submitted. Follow it with \"waypoint job watch\" and this ID:")
	_, err := fmt.Fprintln(env.Stdout, reply.GetJob().GetId())
	return err
}

// cancelOnInterrupt handles interrupts of a command that runs the job itself.
func cancelOnInterrupt(ctx context.Context, env *cli.Env, api jobpb.JobServiceClient, id string) func(int, func(string)) error {
	return func(count int, notify func(string)) error {
		if count > 1 {
			env.Exit(cli.ExitFailure)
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
func (o *jobFlags) startRunner(startCtx, ctx context.Context, env *cli.Env) (*localRunner, error) {
	logger, err := o.log.Logger(env, "runner")
	if err != nil {
		return nil, err
	}
	t, err := o.conn.Target(env)
	if err != nil {
		return nil, err
	}
	r, err := env.NewRunner(t, runner.Config{
		Name: "cli@" + env.Host, Host: env.Host, Local: true, Slots: 1,
		EntrypointBinary: env.EntrypointBinary(o.entrypoint), Project: o.project, Logger: logger,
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
	if context.Cause(ctx) == cli.ErrInterrupted {
		return cli.ErrInterrupted
	}
	return err
}

// unknownDeployment is the error for a deployment that cannot be destroyed.
func unknownDeployment(text string) error {
	return errs.New(errs.NotFound, "no deployment %s; list deployments with \"waypoint deployment list\"", text)
}

// on returns the flags for something that exists only on one host; "": on any.
func (o *jobFlags) on(env *cli.Env, host string) *jobFlags {
	here := *o
	if host != "" && (o.remote || host != env.Host) {
		here.remote, here.host = true, host
	}
	return &here
}
