package command

import (
	"context"
	"fmt"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/amount"
)

const (
	restartPoll = 300 * time.Millisecond
	// restartStall is how long a restart may make no progress. The leader gives an
	// instance two minutes to come back before it stops a rolling restart.
	restartStall = 150 * time.Second
	// restartAway is how long the command waits for instances that are not connected. The instances of a lost server
	// connect to another server within seconds.
	restartAway = 10 * time.Second
)

func restartCommand() *cli.Command {
	f := cli.NewFlags()
	var deployment string
	var detach bool
	f.Bool(&detach, "detach", "do not wait until the instances have restarted")
	deploymentFlag(f, &deployment)
	scope := cli.ScopeFlags(f, "only this `app`; default: all apps of the project", cli.DefaultWorkspaceUsage)
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Do a rolling restart of apps",
		Help: `It restarts the apps' processes as a change of their configuration does: at most
"max_unavailable" instances at a time ("waypoint config policy"), and no more of them if the first ones do not
come back. Without -deployment it restarts the deployments that serve.

It waits until all instances that are connected have restarted, and lists the others, such as those of a lost machine.

Ctrl-C stops the command; the restart continues.`,
		Examples: `waypoint restart
			waypoint restart -app=web -deployment=v3 -detach`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			return conn.RunIn(ctx, env, scope, func(ctx context.Context, cc cli.Conn, sel *cli.Selection) error {
				api := deploymentpb.NewDeploymentServiceClient(cc)
				targets, err := deploymentsToRestart(ctx, api, sel.Ref(), deployment)
				if err != nil {
					return err
				}
				reply := &deploymentpb.ListDeploymentsResponse{}
				for _, d := range targets {
					r := &restart{
						env:         env,
						api:         api,
						instanceAPI: deploymentpb.NewInstanceServiceClient(cc),
						quiet:       conn.JSON,
					}
					if d, err = r.start(ctx, d); err != nil {
						return err
					}
					if !detach {
						if err := r.wait(ctx, d); err != nil {
							return err
						}
					}
					reply.Deployments = append(reply.Deployments, d)
				}
				if conn.JSON {
					return output.Message(env.Stdout, reply)
				}
				return nil
			})
		},
	}
}

// deploymentsToRestart returns the deployment that text names. If text is empty, it returns the serving deployment of
// each app that runs under the entrypoint. An app that runs only once is left out, unless it is named: the server then
// says why it cannot be restarted.
func deploymentsToRestart(
	ctx context.Context, api deploymentpb.DeploymentServiceClient, ref *apppb.Ref, text string,
) ([]*deploymentpb.Deployment, error) {
	if text != "" {
		id, err := deploymentID(ctx, api, ref, text)
		if err != nil {
			return nil, err
		}
		reply, err := api.GetDeployment(ctx, &deploymentpb.GetDeploymentRequest{Id: id})
		return []*deploymentpb.Deployment{reply.GetDeployment()}, err
	}
	reply, err := api.Status(ctx, &deploymentpb.StatusRequest{App: ref})
	if err != nil {
		return nil, fmt.Errorf("find the deployments: %w", err)
	}
	var list []*deploymentpb.Deployment
	for _, a := range reply.GetApps() {
		d := a.GetDeployment()
		runsOnce := d.IsTask() || d.IsOver()
		if d.GetEntrypoint() && (!runsOnce || ref.GetApp() != "") {
			list = append(list, d)
		}
	}
	if len(list) == 0 {
		return nil, errs.New(errs.NotFound, "%s has no deployment with the entrypoint in workspace %s",
			output.AppPath(ref), ref.GetWorkspace())
	}
	return list, nil
}

// restart follows the restart of a deployment's instances.
type restart struct {
	env   *cli.Env
	api   deploymentpb.DeploymentServiceClient
	quiet bool

	instanceAPI deploymentpb.InstanceServiceClient
	starts      map[string]uint32 // how often each instance had started its app before the restart, by instance ID
	// replaced is how many instances restart by exiting, because their command is PID 1. Each is missing from the list
	// until its successor connects.
	replaced int
}

func (r *restart) instances(ctx context.Context, d *deploymentpb.Deployment) ([]*deploymentpb.Instance, error) {
	reply, err := r.api.ListInstances(ctx, &deploymentpb.ListInstancesRequest{DeploymentId: d.GetId()})
	if err != nil {
		return nil, fmt.Errorf("list the instances of %s %s: %w",
			output.AppPath(d.GetApp()), output.Version(d.GetSequence()), err)
	}
	return reply.GetInstances(), nil
}

func (r *restart) start(ctx context.Context, d *deploymentpb.Deployment) (*deploymentpb.Deployment, error) {
	before, err := r.instances(ctx, d)
	if err != nil {
		return nil, err
	}
	r.starts = make(map[string]uint32, len(before))
	for _, i := range before {
		r.starts[i.GetId()] = i.GetChildStarts()
		if i.GetChildPid() == 1 && i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED {
			r.replaced++
		}
	}
	reply, err := r.instanceAPI.Restart(ctx, &deploymentpb.RestartRequest{DeploymentId: d.GetId()})
	if err != nil {
		return nil, fmt.Errorf("restart %s: %w", output.AppPath(d.GetApp()), err)
	}
	return reply.GetDeployment(), nil
}

// wait prints the progress until all connected instances have restarted, and then names the instances that are not
// connected.
func (r *restart) wait(ctx context.Context, d *deploymentpb.Deployment) error {
	ticker := time.NewTicker(restartPoll)
	defer ticker.Stop()
	stall := time.NewTimer(restartStall)
	defer stall.Stop()
	awaySince := map[string]time.Time{} // by instance ID
	shown := ""
	for {
		list, err := r.instances(ctx, d)
		if err != nil {
			return err
		}
		away := r.leftOut(list, awaySince)
		expected := max(len(list)-len(away), r.replaced)
		done := 0
		for _, i := range list {
			if r.restarted(i) {
				done++
			}
		}
		text := fmt.Sprintf("%s %s: %d of %s restarted",
			output.AppPath(d.GetApp()), output.Version(d.GetSequence()), done, amount.Count(expected, "instance"))
		if text != shown {
			shown = text
			stall.Reset(restartStall)
			r.print(text)
		}
		if done == expected {
			return r.end(d, done, away)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-stall.C:
			return errs.New(errs.Deadline,
				`%s, and no other within %s: see "waypoint instance list" and "waypoint logs"`, text, restartStall)
		case <-ticker.C:
		}
	}
}

func (r *restart) print(text string) {
	if !r.quiet {
		fmt.Fprintln(r.env.Stdout, text)
	}
}

// leftOut returns the instances that have not been connected for restartAway. It records in since when it first saw
// each instance disconnected.
func (r *restart) leftOut(list []*deploymentpb.Instance, since map[string]time.Time) (left []*deploymentpb.Instance) {
	now := r.env.Now()
	for _, i := range list {
		first, away := since[i.GetId()]
		switch {
		case i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED:
			delete(since, i.GetId())
		case !away:
			since[i.GetId()] = now
		case now.Sub(first) >= restartAway:
			left = append(left, i)
		}
	}
	return left
}

// end names the instances that were left out. It returns an error if no instance has restarted.
func (r *restart) end(d *deploymentpb.Deployment, done int, left []*deploymentpb.Instance) error {
	if len(left) == 0 {
		return nil
	}
	if done == 0 {
		return errs.New(errs.Unavailable,
			`no instance of %s %s is connected, so none has restarted: see "waypoint instance list"`,
			output.AppPath(d.GetApp()), output.Version(d.GetSequence()))
	}
	for _, i := range left {
		r.print(fmt.Sprintf("left out: instance %s on %s, which is %s; it restarts if it comes back",
			output.ShortID(i.GetId()), i.GetHost(), output.Enum(i.GetState(), "INSTANCE_STATE_")))
	}
	return nil
}

// restarted reports whether the app was started since the restart was requested, and is
// ready.
func (r *restart) restarted(i *deploymentpb.Instance) bool {
	attached := i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
	ready := i.GetPhase() == deploymentpb.Phase_PHASE_READY
	startedAgain := i.GetChildStarts() > r.starts[i.GetId()]
	return attached && ready && startedAgain && len(i.GetRestartWanted()) == 0
}
