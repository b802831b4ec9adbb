package machine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/api/volumepb"
	"waypoint/command/cli"
	"waypoint/command/contexts"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/task"
	"waypoint/machine/admin/lifecycle"
	"waypoint/machine/admin/setup"
	"waypoint/machine/admin/ssh"
)

const (
	// exitTodo is the exit code of a command that has done its part, while something stays down until the user acts.
	exitTodo = 3
	// moveLimit is how long a drain or its end may take, and healthLimit how long a restarted service may take.
	moveLimit   = 10 * time.Minute
	healthLimit = 3 * time.Minute
	clusterPoll = time.Second
	planWidth   = 110
)

// JobRunner submits a job to the cluster's runners and shows it. It returns an error unless the job has succeeded.
type JobRunner func(ctx context.Context, env *cli.Env, cc cli.Conn, spec *jobpb.Spec) error

// lifecycleRun is what upgrade, remove, replace and recover share: their flags, and then their connections.
type lifecycleRun struct {
	conn     *cli.Connection
	approval *cli.Approval
	runJob   JobRunner

	env      *cli.Env
	cc       cli.Conn
	ssh      ssh.Config
	progress setup.Progress
	addrs    []string // These are the addresses that cc was dialed with.
	closers  []func()
	todos    []*lifecycle.Todo
}

func lifecycleFlags(f *cli.Flags, runJob JobRunner) *lifecycleRun {
	return &lifecycleRun{approval: cli.ApprovalFlag(f), conn: cli.CallFlags(f), runJob: runJob}
}

// run connects to the cluster, calls fn, and closes all connections that fn has opened.
func (r *lifecycleRun) run(ctx context.Context, env *cli.Env, o *sshOptions, fn func(context.Context) error) error {
	return r.conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
		r.env = env
		r.cc = cc
		r.addrs = r.conn.Dialed.Addrs
		r.ssh = o.config(env)
		r.progress = newProgress(env)
		defer func() {
			for _, closeOne := range r.closers {
				closeOne()
			}
		}()
		return fn(ctx)
	})
}

func (r *lifecycleRun) open(ctx context.Context, destination string) (*setup.Host, error) {
	shell, err := ssh.Dial(ctx, r.ssh, destination)
	if err != nil {
		return nil, err
	}
	return setup.NewHost(ctx, shell)
}

// connect connects to a machine with ssh. The connection ends with the command.
func (r *lifecycleRun) connect(ctx context.Context, destination string) (*setup.Host, error) {
	h, err := r.open(ctx, destination)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", destination, err)
	}
	r.closers = append(r.closers, func() { h.Close(ctx) })
	return h, nil
}

// reach connects to those of the machines that answer, and returns them by name. It leaves out a machine if another
// system has taken its address, so that nothing is ever done to that system.
func (r *lifecycleRun) reach(ctx context.Context, machines ...*machinepb.Machine) map[string]*setup.Host {
	hosts := make([]*setup.Host, len(machines))
	var connecting task.WaitGroup
	for i, m := range machines {
		if m.GetSsh() != "" {
			connecting.Go(func() { hosts[i], _ = r.open(ctx, m.GetSsh()) })
		}
	}
	connecting.Wait()
	reached := map[string]*setup.Host{}
	for i, h := range hosts {
		if h == nil {
			continue
		}
		r.closers = append(r.closers, func() { h.Close(ctx) })
		if isMachine(h.System, machines[i]) {
			reached[machines[i].GetName()] = h
		}
	}
	return reached
}

// isMachine reports whether a system is the one that the cluster knows as a machine. A system without Waypoint was
// installed anew, even if it has kept its ID.
func isMachine(s *setup.System, m *machinepb.Machine) bool {
	if m.GetSystemId() == "" {
		return s.Program != "" && s.Name == m.GetName()
	}
	return s.Program != "" && s.ID == m.GetSystemId()
}

// readMachines returns the cluster with its machines, servers, runners and databases. Where the servers do not know how
// ssh reaches a machine, as before release 0.3, it uses what "machine init" has kept on this computer.
func (r *lifecycleRun) readMachines(ctx context.Context) (*lifecycle.Cluster, error) {
	members, err := clusterpb.NewClusterClient(r.cc).Members(ctx, &clusterpb.MembersRequest{})
	if err != nil {
		return nil, fmt.Errorf("list the servers: %w", err)
	}
	runners, err := runnerpb.NewRunnerServiceClient(r.cc).List(ctx, &runnerpb.ListRequest{})
	if err != nil {
		return nil, fmt.Errorf("list the runners: %w", err)
	}
	databases, err := databasepb.NewDatabaseServiceClient(r.cc).ListDatabases(ctx, &databasepb.ListDatabasesRequest{})
	if err != nil {
		return nil, fmt.Errorf("list the databases: %w", err)
	}
	machines, err := machinepb.NewMachineServiceClient(r.cc).List(ctx, &machinepb.ListRequest{})
	isOldServer := errs.Is(err, errs.Unimplemented)
	if err != nil && !isOldServer {
		return nil, fmt.Errorf("list the machines: %w", err)
	}
	c := &lifecycle.Cluster{
		Machines:  machines.GetMachines(),
		Members:   members.GetMembers(),
		Runners:   runners.GetRunners(),
		Databases: databases.GetDatabases(),
	}
	if !isOldServer && !slices.ContainsFunc(c.Machines, func(s *machinepb.Status) bool { return !s.GetRegistered() }) {
		return c, nil
	}
	local, clusterID, err := r.openLocal(ctx)
	if err != nil {
		return nil, err
	}
	remembered, err := local.Machines(clusterID)
	for _, known := range remembered {
		m := &machinepb.Machine{Name: known.Name, Server: known.Server, Ssh: known.SSH}
		status := c.Machine(known.Name)
		if isOldServer {
			c.Machines = append(c.Machines, &machinepb.Status{Machine: m})
		} else if status != nil && !status.GetRegistered() {
			status.Machine.Ssh = known.SSH
		}
	}
	return c, err
}

func (r *lifecycleRun) openLocal(ctx context.Context) (local *setup.Local, clusterID string, err error) {
	reply, err := versionpb.NewVersionClient(r.cc).Get(ctx, &versionpb.GetRequest{})
	if err != nil {
		return nil, "", fmt.Errorf("ask for the cluster's ID: %w", err)
	}
	local, err = setup.OpenLocal(r.env.Getenv)
	return local, reply.GetClusterId(), err
}

// readAll is readMachines with the apps, the volumes and the check.
func (r *lifecycleRun) readAll(ctx context.Context) (*lifecycle.Cluster, error) {
	check, err := machinepb.NewMachineServiceClient(r.cc).Check(ctx, &machinepb.CheckRequest{})
	if errs.Is(err, errs.Unimplemented) {
		return nil, errs.New(errs.Unimplemented, `the servers are older than release 0.3: `+
			`follow the manual steps in docs/operations/troubleshooting.md, or run "waypoint machine upgrade" first`)
	}
	if err != nil {
		return nil, fmt.Errorf("check the machines: %w", err)
	}
	apps, err := deploymentpb.NewDeploymentServiceClient(r.cc).Status(ctx, &deploymentpb.StatusRequest{})
	if err != nil {
		return nil, fmt.Errorf("list the apps: %w", err)
	}
	volumes, err := volumepb.NewVolumeServiceClient(r.cc).List(ctx, &volumepb.ListRequest{})
	if err != nil {
		return nil, fmt.Errorf("list the volumes: %w", err)
	}
	c, err := r.readMachines(ctx)
	if err != nil {
		return nil, err
	}
	c.Checks = check.GetMachines()
	c.Apps = apps.GetApps()
	c.Volumes = volumes.GetVolumes()
	return c, nil
}

// awaitCluster reads the machines until problem returns "", and keeps asking while servers restart. It returns what it
// has read last, also with an error. After the limit, the error is errs.Deadline with the text of the last problem.
func (r *lifecycleRun) awaitCluster(
	ctx context.Context, limit time.Duration, problem func(*lifecycle.Cluster) string,
) (*lifecycle.Cluster, error) {
	deadline := time.Now().Add(limit)
	last := &lifecycle.Cluster{}
	for {
		var text string
		c, err := r.readMachines(ctx)
		switch {
		case err == nil:
			last = c
			text = problem(c)
		case ctx.Err() == nil && (cli.StreamBroken(err) || errs.Is(err, errs.Deadline)):
			text = err.Error()
		default:
			return last, err
		}
		if text == "" {
			return last, nil
		}
		if time.Now().After(deadline) {
			return last, errs.New(errs.Deadline, "after %s, %s", limit, text)
		}
		if err := task.Sleep(ctx, clusterPoll); err != nil {
			return last, err
		}
	}
}

// redial makes further calls go to these servers.
func (r *lifecycleRun) redial(addrs []string) error {
	if slices.Equal(addrs, r.addrs) {
		return nil
	}
	target := r.conn.Dialed
	target.Addrs = addrs
	target.Learned = nil
	cc, err := r.env.Connect(target)
	if err != nil {
		return err
	}
	r.cc = cc
	r.addrs = addrs
	r.closers = append(r.closers, func() { _ = cc.Close() })
	return nil
}

// dropAddresses makes this command and the saved contexts of its cluster use only the servers that stay.
func (r *lifecycleRun) dropAddresses(c *lifecycle.Cluster, leaving []string) error {
	if err := r.redial(c.ServerAddrs(r.addrs, leaving)); err != nil {
		return err
	}
	store, err := contexts.New(r.env.Getenv)
	if err != nil {
		return nil // A user without a home directory has no contexts.
	}
	names, err := store.Names()
	for _, name := range names {
		saved, getErr := store.Get(name)
		if getErr != nil || cli.CAFingerprint(saved.CA) != cli.CAFingerprint(r.conn.Dialed.CA) {
			continue
		}
		saved.Addrs = c.ServerAddrs(saved.Addrs, leaving)
		err = errors.Join(err, store.Put(name, saved))
	}
	return err
}

// text returns where plans and the output of jobs go. With -json, standard output has only the result.
func (r *lifecycleRun) text() io.Writer {
	if r.conn.JSON {
		return r.env.Stderr
	}
	return r.env.Stdout
}

// confirm shows a plan, and returns an error unless the user agrees.
func (r *lifecycleRun) confirm(ctx context.Context, plan lifecycle.Summary, question string) error {
	var text strings.Builder
	text.WriteString("Plan:\n")
	for i, step := range plan.Steps {
		text.WriteString(listItem(fmt.Sprintf("%2d. ", i+1), step))
	}
	if len(plan.Losses) > 0 {
		text.WriteString("\nThe cluster loses:\n")
	}
	for _, loss := range plan.Losses {
		text.WriteString(listItem("  - ", loss.Text))
	}
	for _, note := range plan.Notes {
		text.WriteString("\n" + output.Wrap(note, "", planWidth))
	}
	if _, err := fmt.Fprintln(output.Escaping(r.text()), text.String()); err != nil {
		return err
	}
	return askUser(ctx, r.env, r.approval, output.Escape(question))
}

func listItem(marker, text string) string {
	indent := strings.Repeat(" ", len(marker))
	return marker + strings.TrimPrefix(output.Wrap(text, indent, planWidth), indent)
}

// lifecycleOutput is the output of -json.
type lifecycleOutput struct {
	lifecycle.Summary
	Todo []*lifecycle.Todo `json:"todo"`
}

// finish prints the result and what is left for the user to do.
func (r *lifecycleRun) finish(plan lifecycle.Summary, result string) error {
	todos := append([]*lifecycle.Todo{}, r.todos...)
	for _, loss := range plan.Losses {
		if loss.Todo != nil {
			todos = append(todos, loss.Todo)
		}
	}
	text := "\n" + output.Wrap(result, "", planWidth) + todoText(todos)
	_, err := io.WriteString(output.Escaping(r.text()), text)
	if err == nil && r.conn.JSON {
		err = output.Value(r.env.Stdout, lifecycleOutput{Summary: plan, Todo: todos})
	}
	if err == nil && len(todos) > 0 {
		return cli.ExitCode(exitTodo)
	}
	return err
}

func todoText(todos []*lifecycle.Todo) (text string) {
	for _, todo := range todos {
		text += "\n" + output.Wrap(todo.Text, "", planWidth) + "\n  " + strings.Join(todo.Commands, "\n  ") + "\n"
	}
	return text
}

// unfinished adds what to do to the error of a command that has begun to change the cluster. It returns nil for nil.
func unfinished(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w\nRun the same command again to go on from here", err)
}
