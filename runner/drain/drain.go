// Package drain moves the instances of apps off one machine of the swarm, or onto it.
//
// The swarm's own drain stops a task before it starts the replacement, and stops the proxies of databases together
// with the apps that use them. So a job gives a service more replicas, waits until the new instances are ready, and
// then removes exactly the old ones. All that an interrupted job leaves behind is marked in the swarm, and the next job
// puts it right.
//
// The package must not know when a machine is drained, nor how jobs are queued.
package drain

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/runner/engine"
)

// Cluster is what a job needs to know from the servers.
type Cluster interface {
	// Deployment describes the deployment with this ID. It returns the zero value for an unknown deployment.
	Deployment(ctx context.Context, id string) (Deployment, error)
	// Ready returns how many instances of a deployment are ready, by the names of their machines.
	Ready(ctx context.Context, deployment string) (map[string]int, error)
	// RunningJob returns the ID of a running job that may change the instances of an app, or "".
	RunningJob(ctx context.Context, project, workspace, app string) (string, error)
	// Spare is a plugin.Spare.
	Spare(ctx context.Context) string
}

// Roles changes which machines manage and lead the swarm. Package runner/swarm implements it, and documents the methods.
type Roles interface {
	Lead(ctx context.Context, host string, output io.Writer) error
	StepDown(ctx context.Context, host string, output io.Writer) error
	Demote(ctx context.Context, host string, output io.Writer) error
}

// Deployment says when the instances of a deployment are ready.
type Deployment struct {
	Entrypoint bool          // the servers know whether an instance is ready; otherwise only the swarm does
	StartLimit time.Duration // how long a new instance may take
	HasRuns    bool          // a scheduled run of the app is in progress
}

// run is the state of one call of Run.
type run struct {
	engine  *engine.Engine
	cluster Cluster
	roles   Roles
	output  io.Writer
	force   bool
	host    string
	node    string // the ID of the host's node
}

// Run does the work of a job about a machine, and returns a message for users. The engine of this machine must be a
// manager. No job that changes instances may start until Run has returned, unless the work is an evacuation.
func Run(ctx context.Context, work *jobpb.MachineWork, cluster Cluster, roles Roles, output io.Writer) (string, error) {
	e, err := engine.Connect(ctx)
	if err != nil {
		return "", err
	}
	defer e.Close()
	r := &run{engine: e, cluster: cluster, roles: roles, output: output, force: work.GetForce(), host: work.GetHost()}
	nodes, err := r.engine.Managers.NodesPromptly(ctx)
	if err != nil {
		return "", err
	}
	r.node = findNode(nodes, r.host)
	if r.node == "" {
		return r.host + " is not in the swarm", r.unlessForced(ctx, checkAbsence(work))
	}
	switch work.GetAction() {
	case jobpb.MachineWork_ACTION_PREPARE:
		return "the instances on " + r.host + " have replacements", r.prepare(ctx)
	case jobpb.MachineWork_ACTION_DRAIN:
		return "the swarm runs nothing on " + r.host, r.drain(ctx)
	case jobpb.MachineWork_ACTION_ACTIVATE:
		return r.host + " is back in the swarm", r.activate(ctx)
	case jobpb.MachineWork_ACTION_EVACUATE:
		if r.force {
			return r.evacuateImpaired(ctx)
		}
		return r.evacuate(ctx, nodes)
	case jobpb.MachineWork_ACTION_LEAD:
		return r.host + " leads the swarm", roles.Lead(ctx, r.host, output)
	case jobpb.MachineWork_ACTION_SPREAD:
		moved, err := r.spread(ctx)
		return fmt.Sprintf("%s moved to %s", amount.Count(moved, "instance"), r.host), err
	}
	return "", errs.New(errs.Unimplemented, "this runner does not know the action %s: upgrade it", work.GetAction())
}

// checkAbsence returns an error if the work must not count as done for a machine that the swarm does not know. Its
// containers may be running under another name.
func checkAbsence(work *jobpb.MachineWork) error {
	switch work.GetAction() {
	case jobpb.MachineWork_ACTION_PREPARE, jobpb.MachineWork_ACTION_DRAIN:
		return errs.New(errs.NotFound, `the swarm has no node named %s, so its instances cannot be moved: `+
			`compare its host name with "docker node ls"`, work.GetHost())
	}
	return nil
}

// prepare starts replacements for the machine's instances on the other machines.
func (r *run) prepare(ctx context.Context) error {
	if err := r.pauseNode(ctx); err != nil {
		return err
	}
	apps, err := r.apps(ctx)
	if err != nil {
		return err
	}
	return r.each(ctx, apps, (*app).hasTasksHere, (*app).startReplacements)
}

// drain stops all that the swarm runs on the machine, so that nothing loses what it depends on: first the instances
// that have replacements, then those that cannot have any, and last the members and proxies of databases.
func (r *run) drain(ctx context.Context) error {
	if err := r.pauseNode(ctx); err != nil {
		return err
	}
	apps, err := r.apps(ctx)
	if err != nil {
		return err
	}
	movable := func(a *app) bool { return a.mayBeDoubled() && (a.hasTasksHere() || a.isMoving()) }
	err = r.each(ctx, apps, movable, func(a *app, ctx context.Context) error {
		// Another job may have changed the service since the replacements were started.
		if err := r.unlessForced(ctx, a.startReplacements(ctx)); err != nil {
			return err
		}
		return a.shrink(ctx, r.node)
	})
	if err := r.unlessForced(ctx, err); err != nil {
		return err
	}
	bound := func(a *app) bool { return !a.mayBeDoubled() && (a.hasTasksHere() || a.isMoving()) }
	err = r.each(ctx, apps, bound, func(a *app, ctx context.Context) error { return a.shrink(ctx, r.node) })
	if err := r.unlessForced(ctx, err); err != nil {
		return err
	}
	if err := r.unlessForced(ctx, r.drainNode(ctx)); err != nil {
		return err
	}

	// A leader that is stopped hands nothing over.
	r.changeRole(ctx, r.roles.StepDown)
	return ctx.Err()
}

// changeRole spares the swarm an election. The swarm survives one, so a failure stops no job.
func (r *run) changeRole(ctx context.Context, change func(context.Context, string, io.Writer) error) {
	ctx, cancel := context.WithTimeout(ctx, roleLimit)
	defer cancel()
	if err := change(ctx, r.host, r.output); err != nil {
		fmt.Fprintf(r.output, "the swarm may have to elect a leader: %v\n", err)
	}
}

// activate lets the swarm use the machine again, and undoes what an unfinished drain has done to the services.
func (r *run) activate(ctx context.Context) error {
	if err := r.restoreNode(ctx); err != nil {
		return err
	}
	apps, err := r.apps(ctx)
	if err != nil {
		return err
	}
	err = r.each(ctx, apps, (*app).isMoving, func(a *app, ctx context.Context) error { return a.shrink(ctx, "") })
	return errors.Join(err, r.awaitNode(ctx))
}

// each calls fn concurrently for the selected apps, each as soon as no other job works on it.
func (r *run) each(
	ctx context.Context, apps []*app, selected func(*app) bool, fn func(*app, context.Context) error,
) error {
	return engine.Each(apps, func(a *app) error {
		if !selected(a) {
			return nil
		}
		exists, err := a.acquire(ctx)
		if err == nil && exists {
			err = fn(a, ctx)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", a.name, err)
		}
		return nil
	})
}

// unlessForced returns the error, or only prints it if the job is to go on whatever fails.
func (r *run) unlessForced(ctx context.Context, err error) error {
	if err == nil || !r.force || ctx.Err() != nil {
		return err
	}
	fmt.Fprintf(r.output, "going on anyway: %v\n", err)
	return nil
}

// roleLimit is how long a job waits for the swarm to change the role of the machine.
const roleLimit = time.Minute

// forcedLimit is how long a forced job waits for replacements and other jobs. The leader has waited for them already.
const forcedLimit = 5 * time.Second

// patience returns how long the job waits for something that may take as long as limit.
func (r *run) patience(limit time.Duration) time.Duration {
	if r.force {
		return min(limit, forcedLimit)
	}
	return limit
}
