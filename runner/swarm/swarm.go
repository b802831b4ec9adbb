// Package swarm puts the Docker engine of a runner's machine into the swarm of the cluster's
// machines, and keeps enough of them as its managers. A manager also gives the nodes the labels of their machines, and
// moves the services whose volumes have been restored on a worker.
//
// It must not know how the jobs that call it are queued, nor how apps are deployed.
//
// The runners choose the managers. The swarm gets as many managers as the cluster has servers, rounded down to an odd
// number. For example, a cluster with three servers has one manager until the third machine has joined the swarm, and
// three managers from then on. When a manager has been down for 10 minutes, the runners make a worker a manager in
// its place.
//
// Until its Docker restarts, a worker can become a manager only with the help of the manager through which it has
// joined.
//
// Docker has no command that moves the leadership, but a leader that is demoted passes it on within two seconds. The
// file leader.go builds on that.
package swarm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/deploymentpb"
	"waypoint/api/runnerpb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/runner/plugin"
)

// Config says how an engine becomes part of the swarm.
type Config struct {
	// Addr is the IP address at which other engines reach this engine. The default is the local address of the route to
	// the servers.
	Addr string
	// New allows the runner to make another swarm if the cluster's swarm cannot be joined.
	New bool
	// Engine is the engine of this machine. The default is Docker.
	Engine Engine
	// Interval is the time between two checks of the engine. The default is 15 seconds.
	Interval time.Duration
}

// Engine is what this package needs of a Docker engine. Docker implements it, and documents the methods.
type Engine interface {
	State(ctx context.Context) (*State, error)
	Init(ctx context.Context, addr string, avoid ...string) error
	Join(ctx context.Context, addr string, managers []string, token string) error
	SetManager(ctx context.Context, node string, manager bool) error
	SetPatient(ctx context.Context, isPatient bool) error
	NeedsRole(ctx context.Context, node string) (bool, error)
	Remove(ctx context.Context, node string) error
	LengthenCertificates(ctx context.Context) error
	Stranded(ctx context.Context) ([]Stranded, error)
	Pin(ctx context.Context, service Stranded, node string) error
	Label(ctx context.Context, labels plugin.Labels) error
}

const (
	defaultInterval = 15 * time.Second
	stepTimeout     = 2 * time.Minute
	maxSteps        = 100 // how many steps one call of Run may take

	// electionTime is how long a swarm may be without a leader before this is a problem.
	electionTime = time.Minute
	// rebootTime is how long a manager may be down before another node takes its place.
	rebootTime = 10 * time.Minute

	// thisEngine is the key in Member.downSince for problems of this machine's engine.
	thisEngine = ""
)

// Member is the engine of one machine as a part of the swarm.
type Member struct {
	config  Config
	cluster runnerpb.RunnerServiceClient
	volumes volumepb.VolumeServiceClient
	servers func() []string // returns the addresses of the cluster's servers

	mu        sync.Mutex
	downSince map[string]time.Time // by the ID of a node, or thisEngine
}

// New returns the member for the engine of this machine.
func New(config Config, cluster grpc.ClientConnInterface, servers func() []string) *Member {
	if config.Engine == nil {
		config.Engine = Docker{}
	}
	config.Interval = cmp.Or(config.Interval, defaultInterval)
	return &Member{
		config:    config,
		cluster:   runnerpb.NewRunnerServiceClient(cluster),
		volumes:   volumepb.NewVolumeServiceClient(cluster),
		servers:   servers,
		downSince: map[string]time.Time{},
	}
}

// Interval returns the time between calls of Look.
func (m *Member) Interval() time.Duration { return m.config.Interval }

// Look returns the engine's role in the cluster's swarm, and whether Run has something to do or a problem to report.
func (m *Member) Look(ctx context.Context) (role runnerpb.SwarmRole, due bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	v, err := m.view(ctx, nil)
	if err != nil {
		return runnerpb.SwarmRole_SWARM_ROLE_NONE, false, err
	}
	next, problem := v.next()
	if problem != nil {
		// An election needs no job.
		return runnerpb.SwarmRole_SWARM_ROLE_NONE, !m.mayBeElecting(v.engine), nil
	}
	switch {
	case v.swarm == nil || v.engine.Inactive || v.engine.Starting:
		// As long as the cluster has recorded no swarm, it may still get another swarm than this engine's.
		role = runnerpb.SwarmRole_SWARM_ROLE_NONE
	case v.engine.Manager:
		role = runnerpb.SwarmRole_SWARM_ROLE_MANAGER
	default:
		role = runnerpb.SwarmRole_SWARM_ROLE_WORKER
	}
	if next.action != nothing || v.hasStaleLabels() {
		return role, true, nil
	}
	followers, err := m.followers(ctx, v.engine)
	return role, len(followers) > 0, err
}

// Responds reports whether the engine answers, and reaches the swarm's leader.
func (m *Member) Responds(ctx context.Context) bool {
	state, err := m.config.Engine.State(ctx)
	return err == nil && state.Problem == ""
}

// view asks the engine and the cluster what they know about the swarm. The fence is nil outside of a job.
func (m *Member) view(ctx context.Context, fence *deploymentpb.Fence) (view, error) {
	state, err := m.config.Engine.State(ctx)
	if err != nil {
		return view{}, err
	}
	recorded, err := m.cluster.GetSwarm(ctx, &runnerpb.GetSwarmRequest{Fence: fence})
	if err != nil {
		return view{}, fmt.Errorf("ask the cluster for its swarm: %w", err)
	}
	m.noteDown(thisEngine, state.Problem != "")
	longDown := map[string]bool{}
	for _, node := range state.Nodes {
		longDown[node.ID] = m.noteDown(node.ID, !node.Ready) > rebootTime || hasSuccessor(node, state.Nodes)
	}
	return view{
		engine:       state,
		swarm:        recorded.GetSwarm(),
		liveManagers: recorded.GetManagers(),
		servers:      int(recorded.GetServers()),
		routes:       recorded.GetRoutes(),
		longDown:     longDown,
		isolated:     recorded.GetIsolated(),
		bootedAt:     recorded.GetBootedAt(),
		labels:       byMachine(recorded.GetLabels()),
	}, nil
}

// noteDown notes whether a node is down now, and returns for how long it has been down each time this runner looked.
func (m *Member) noteDown(node string, down bool) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !down {
		delete(m.downSince, node)
		return 0
	}
	if m.downSince[node].IsZero() {
		m.downSince[node] = time.Now()
	}
	return time.Since(m.downSince[node])
}

// mayBeElecting reports whether the engine has a problem that is so new that it may be only an election.
func (m *Member) mayBeElecting(e *State) bool {
	return e.Problem != "" && m.noteDown(thisEngine, true) <= electionTime
}

// awaitLeader waits for the end of an election, because the advice for a swarm that has lost its managers would harm
// one that is only electing a leader.
func (m *Member) awaitLeader(ctx context.Context, output io.Writer) error {
	isDecided := func(e *State) bool { return !m.mayBeElecting(e) }
	return await(ctx, m.config.Engine, "the swarm has a leader", output, isDecided)
}

// Run takes steps until the swarm is as it should be, and returns a message about the engine's role. The fence belongs
// to the job that calls Run, and no other job changes the swarm in the meantime.
func (m *Member) Run(ctx context.Context, fence *deploymentpb.Fence, output io.Writer) (string, error) {
	for range maxSteps {
		if err := m.awaitLeader(ctx, output); err != nil {
			return "", err
		}
		v, err := m.view(ctx, fence)
		if err != nil {
			return "", err
		}
		next, err := v.next()
		if err != nil {
			return "", err
		}
		if next.action == nothing {
			return describeRole(v.engine), errors.Join(m.relabel(ctx, v, output), m.follow(ctx, v.engine, output))
		}
		if err := m.do(ctx, job{fence, output}, v, next); err != nil {
			return "", err
		}
	}
	return "", errs.New(errs.Conflict, "the swarm has changed %d times and is still not as it should be", maxSteps)
}

func describeRole(e *State) string {
	role := "a worker"
	switch {
	case e.Starting:
		return "the engine is looking for the managers of its swarm"
	case e.Manager:
		role = "a manager"
	}
	return fmt.Sprintf("the engine is %s of the swarm with the managers %s", role, strings.Join(e.Managers, ", "))
}

// job is what the steps are done for.
type job struct {
	fence  *deploymentpb.Fence
	output io.Writer
}

// do takes one step.
func (m *Member) do(ctx context.Context, j job, v view, next step) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	switch next.action {
	case initialize:
		return m.initialize(ctx, j, v)
	case join:
		return m.join(ctx, j, v)
	case record:
		return m.record(ctx, j)
	case lengthen:
		fmt.Fprintln(j.output, "giving the nodes certificates that last while a machine is off")
		return m.config.Engine.LengthenCertificates(ctx)
	case endPatience:
		fmt.Fprintln(j.output, "giving the swarm its usual heartbeat again")
		return m.config.Engine.SetPatient(ctx, false)
	case promote:
		fmt.Fprintf(j.output, "making %s a manager\n", next.node.Host)
		return m.config.Engine.SetManager(ctx, next.node.ID, true)
	case demote:
		fmt.Fprintf(j.output, "%s is down: making it a worker, so that the quorum does not depend on it\n",
			next.node.Host)
		return m.config.Engine.SetManager(ctx, next.node.ID, false)
	}
	return errs.New(errs.Internal, "the swarm has no action %d", next.action)
}

func (m *Member) initialize(ctx context.Context, j job, v view) error {
	addr, err := m.addr()
	if err != nil {
		return err
	}
	fmt.Fprintf(j.output, "making a swarm, whose manager is at %s\n", addr)
	avoid := slices.Clone(v.routes)
	for _, server := range m.servers() {
		host, _, _ := net.SplitHostPort(server) // Init ignores what is no address.
		avoid = append(avoid, host)
	}
	if err := m.config.Engine.Init(ctx, addr, avoid...); err != nil {
		return err
	}
	// The swarm is recorded at once, or the next machine would make another swarm.
	return m.record(ctx, j)
}

// record tells the other machines how to join the swarm that this engine manages.
func (m *Member) record(ctx context.Context, j job) error {
	state, err := m.config.Engine.State(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(j.output, "recording the managers of the swarm: %s\n", strings.Join(state.Managers, ", "))
	managed := &runnerpb.Swarm{Id: state.ID, Managers: state.Managers, JoinToken: state.JoinToken}
	if _, err := m.cluster.SetSwarm(ctx, &runnerpb.SetSwarmRequest{Fence: j.fence, Swarm: managed}); err != nil {
		return fmt.Errorf("record the swarm: %w", err)
	}
	return nil
}

// join makes the engine a worker of the cluster's swarm. If that fails and Config.New allows it, join makes a swarm.
func (m *Member) join(ctx context.Context, j job, v view) error {
	addr, err := m.addr()
	if err != nil {
		return err
	}
	// An engine that was a manager and has lost its data is still among the recorded managers. It asks the others.
	others := slices.DeleteFunc(slices.Clone(v.swarm.GetManagers()), func(manager string) bool {
		host, _, err := net.SplitHostPort(manager)
		return err == nil && host == addr
	})
	if len(others) == 0 {
		err = errs.New(errs.Unavailable,
			"the engine of this machine was the only manager of the swarm, and has lost its data")
	} else {
		fmt.Fprintf(j.output, "joining the swarm of %s as %s\n", strings.Join(others, ", "), addr)
		err = m.config.Engine.Join(ctx, addr, others, v.swarm.GetJoinToken())
	}
	switch {
	case err == nil || ctx.Err() != nil:
		return err
	case len(v.liveManagers) > 0:
		return errs.New(errs.Unavailable, "%w. The swarm is alive: %s can manage it. "+
			"Check that the machines reach each other at the ports %s. "+
			"To give that swarm up, run \"docker swarm leave --force\" there first",
			err, strings.Join(v.liveManagers, ", "), ports)
	case m.config.New:
		fmt.Fprintln(j.output, err)
		return m.initialize(ctx, j, v)
	}
	return errs.New(errs.Unavailable, "%w. The machines must reach each other at the ports %s. "+
		"No runner is connected whose engine manages the swarm: start those that are left. "+
		"If all managers are lost for good, start this runner once with -swarm-new, which makes another swarm",
		err, ports)
}

// addr returns the IP address at which other engines reach this engine.
func (m *Member) addr() (string, error) {
	if m.config.Addr != "" {
		return m.config.Addr, nil
	}
	if addr := m.routeAddr(); addr != "" {
		return addr, nil
	}
	return "", errs.New(errs.Invalid, "no server has an address that other machines can reach: "+
		"start the servers with -addr=ADDRESS:9701, or this runner with -swarm-addr=ADDRESS")
}

// routeAddr returns the local address of the route to the servers, or "" if they are reached only by loopback.
func (m *Member) routeAddr() string {
	for _, server := range m.servers() {
		conn, err := net.Dial("udp", server) // Dialing UDP only chooses a route, and sends nothing.
		if err != nil {
			continue
		}
		ip := conn.LocalAddr().(*net.UDPAddr).IP
		conn.Close()
		if !ip.IsLoopback() {
			return ip.String()
		}
	}
	return ""
}
