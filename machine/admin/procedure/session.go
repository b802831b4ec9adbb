// Package procedure upgrades, removes, replaces and recovers machines, by the plans of package lifecycle. It acts through
// a Cluster, and a setup.Shell on each machine. A procedure may stop after any step: its next run finds out from the
// cluster and the machines how far it has got.
//
// It must not know flags, terminals or how results are printed.
package procedure

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/clusterpb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/internal/pace"
	"waypoint/internal/task"
	"waypoint/machine/admin/lifecycle"
	"waypoint/machine/admin/setup"
)

const (
	// moveLimit is how long a drain or its end may take, and healthLimit how long a restarted service may take.
	moveLimit   = 10 * time.Minute
	healthLimit = 3 * time.Minute
	clusterPoll = time.Second
)

// Cluster is an admin's connection to the servers.
type Cluster interface {
	grpc.ClientConnInterface
	// RunJob submits a job and shows it. It returns an error unless the job has succeeded.
	RunJob(ctx context.Context, spec *jobpb.Spec) error
	// SaveSnapshot writes an archive of the cluster's state to a file.
	SaveSnapshot(ctx context.Context, path string) error
	// Redial changes the addresses to which further calls go.
	Redial(change func(addrs []string) []string) error
	// SaveAddrs changes the addresses that later commands use.
	SaveAddrs(change func(addrs []string) []string) error
}

// Session is what one run of a procedure works with. The caller sets all exported fields, and closes the session.
type Session struct {
	Cluster Cluster
	// Dial opens a shell at an ssh destination. It is called concurrently.
	Dial func(ctx context.Context, destination string) (setup.Shell, error)
	// Visit is VisitSite, except in tests. It is called concurrently.
	Visit func(ctx context.Context, addr, url string) error
	// Confirm shows a plan, and returns an error unless the user agrees.
	Confirm  func(ctx context.Context, plan lifecycle.Summary, question string) error
	Progress setup.Progress
	Getenv   func(string) string
	Now      func() time.Time

	opened []*setup.Host
	todos  []*lifecycle.Todo
}

// Result says what a procedure has done, and what is left for the user to do.
type Result struct {
	Plan      lifecycle.Summary
	Text      string
	Todos     []*lifecycle.Todo // It is never nil.
	Successor *setup.Result     // Only Replace sets it.
}

// Close ends the connections to machines. It also works after ctx has ended.
func (s *Session) Close(ctx context.Context) {
	for _, h := range s.opened {
		h.Close(ctx)
	}
}

func (s *Session) open(ctx context.Context, destination string) (*setup.Host, error) {
	shell, err := s.Dial(ctx, destination)
	if err != nil {
		return nil, err
	}
	return setup.NewHost(ctx, shell)
}

// connect connects to a machine with ssh. The connection ends with the command.
func (s *Session) connect(ctx context.Context, destination string) (*setup.Host, error) {
	h, err := s.open(ctx, destination)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", destination, err)
	}
	s.opened = append(s.opened, h)
	return h, nil
}

// reach connects to those of the machines that answer, and returns them by name. It leaves out a machine if another
// system has taken its address, so that nothing is ever done to that system.
func (s *Session) reach(ctx context.Context, machines ...*machinepb.Machine) map[string]*setup.Host {
	hosts := make([]*setup.Host, len(machines))
	var connecting task.WaitGroup
	for i, m := range machines {
		if m.GetSsh() != "" {
			connecting.Go(func() { hosts[i], _ = s.open(ctx, m.GetSsh()) })
		}
	}
	connecting.Wait()
	reached := map[string]*setup.Host{}
	for i, h := range hosts {
		if h == nil {
			continue
		}
		s.opened = append(s.opened, h)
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

// readMachines returns the cluster with its machines, servers, runners and databases.
func (s *Session) readMachines(ctx context.Context) (*lifecycle.Cluster, error) {
	members, err := clusterpb.NewClusterClient(s.Cluster).Members(ctx, &clusterpb.MembersRequest{})
	if err != nil {
		return nil, fmt.Errorf("list the servers: %w", err)
	}
	runners, err := runnerpb.NewRunnerServiceClient(s.Cluster).List(ctx, &runnerpb.ListRequest{})
	if err != nil {
		return nil, fmt.Errorf("list the runners: %w", err)
	}
	databases, err := databasepb.NewDatabaseServiceClient(s.Cluster).ListDatabases(ctx, &databasepb.ListDatabasesRequest{})
	if err != nil {
		return nil, fmt.Errorf("list the databases: %w", err)
	}
	machines, err := machinepb.NewMachineServiceClient(s.Cluster).List(ctx, &machinepb.ListRequest{})
	if err != nil {
		return nil, fmt.Errorf("list the machines: %w", err)
	}
	return &lifecycle.Cluster{
		Machines:  machines.GetMachines(),
		Members:   members.GetMembers(),
		Runners:   runners.GetRunners(),
		Databases: databases.GetDatabases(),
	}, nil
}

func (s *Session) openLocal(ctx context.Context) (local *setup.Local, clusterID string, err error) {
	reply, err := versionpb.NewVersionClient(s.Cluster).Get(ctx, &versionpb.GetRequest{})
	if err != nil {
		return nil, "", fmt.Errorf("ask for the cluster's ID: %w", err)
	}
	local, err = setup.OpenLocal(s.Getenv)
	return local, reply.GetClusterId(), err
}

// readAll is readMachines with the apps, the volumes and the check.
func (s *Session) readAll(ctx context.Context) (*lifecycle.Cluster, error) {
	check, err := machinepb.NewMachineServiceClient(s.Cluster).Check(ctx, &machinepb.CheckRequest{})
	if err != nil {
		return nil, fmt.Errorf("check the machines: %w", err)
	}
	apps, err := deploymentpb.NewDeploymentServiceClient(s.Cluster).Status(ctx, &deploymentpb.StatusRequest{})
	if err != nil {
		return nil, fmt.Errorf("list the apps: %w", err)
	}
	volumes, err := volumepb.NewVolumeServiceClient(s.Cluster).List(ctx, &volumepb.ListRequest{})
	if err != nil {
		return nil, fmt.Errorf("list the volumes: %w", err)
	}
	c, err := s.readMachines(ctx)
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
func (s *Session) awaitCluster(
	ctx context.Context, limit time.Duration, problem func(*lifecycle.Cluster) string,
) (*lifecycle.Cluster, error) {
	deadline := time.Now().Add(limit)
	last := &lifecycle.Cluster{}
	for range pace.Attempts(ctx, clusterPoll) {
		var text string
		c, err := s.readMachines(ctx)
		switch {
		case err == nil:
			last = c
			text = problem(c)
		case ctx.Err() == nil && IsUnanswered(err):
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
	}
	return last, ctx.Err()
}

// AddAddrs returns a function that appends those of the given addresses that a list lacks.
func AddAddrs(more ...string) func([]string) []string {
	return func(addrs []string) []string {
		for _, addr := range more {
			if !slices.Contains(addrs, addr) {
				addrs = append(addrs, addr)
			}
		}
		return addrs
	}
}

// dropAddresses makes this command and later ones use only the servers that stay.
func (s *Session) dropAddresses(c *lifecycle.Cluster, leaving []string) error {
	drop := func(addrs []string) []string { return c.ServerAddrs(addrs, leaving) }
	if err := s.Cluster.Redial(drop); err != nil {
		return err
	}
	return s.Cluster.SaveAddrs(drop)
}

func (s *Session) result(plan lifecycle.Summary, text string) *Result {
	todos := append([]*lifecycle.Todo{}, s.todos...)
	for _, loss := range plan.Losses {
		if loss.Todo != nil {
			todos = append(todos, loss.Todo)
		}
	}
	return &Result{Plan: plan, Text: text, Todos: todos}
}

// IsUnanswered reports whether a call has failed because no server has answered it, as during a restart.
func IsUnanswered(err error) bool {
	return errs.Is(err, errs.Unavailable) || errs.Is(err, errs.OutcomeUnknown) || errs.Is(err, errs.Deadline)
}

// unfinished adds what to do to the error of a command that has begun to change the cluster. It returns nil for nil.
func unfinished(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w\nRun the same command again to go on from here", err)
}
