package swarm

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/runner/plugin/docker/engine"
)

// Docker changes which swarm the Docker engine of this machine is in, and who manages it. The zero
// value is ready for use.
type Docker struct{}

// State is what an engine knows about the swarm that it is in.
type State struct {
	Inactive bool   // the engine is in no swarm
	Starting bool   // it looks for the managers of its swarm
	Problem  string // why it cannot take part, or finds no leader
	Unfit    string // why it can never be in a swarm; only set if it is in none

	Manager   bool
	Managers  []string // host:port of each, sorted
	ID        string   // of the swarm; only managers know the rest
	JoinToken string   // for workers
	Nodes     []Node   // sorted by ID
}

// Node is one engine of a swarm.
type Node struct {
	ID      string
	Host    string
	Manager bool // or becomes one
	Ready   bool // the other managers reach this one, or the worker takes tasks
	Down    bool // the managers have lost contact with it
	Unknown bool // a new leader of the swarm has not heard from the node yet, and has not given up on it either
}

const (
	managerPort  = "2377"
	roleTimeout  = time.Minute            // for a node to become a manager, or to stop being one
	roleInterval = 200 * time.Millisecond // between looks at it
	// ports are those at which the machines of a swarm must reach each other.
	ports = "2377/tcp, 7946/tcp, 7946/udp and 4789/udp"
)

// State returns what the engine knows.
func (Docker) State(ctx context.Context) (*State, error) {
	e, err := engine.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer e.Close()
	answer, err := e.Info(ctx, client.InfoOptions{})
	if err != nil {
		return nil, errs.New(errs.Unavailable, "ask the Docker engine for its swarm: %w", err)
	}
	info := answer.Info.Swarm
	s := &State{Manager: info.ControlAvailable, Problem: info.Error}
	for _, peer := range info.RemoteManagers {
		s.Managers = append(s.Managers, peer.Addr)
	}
	slices.Sort(s.Managers)
	switch info.LocalNodeState {
	case swarm.LocalNodeStateActive:
	case swarm.LocalNodeStatePending:
		s.Starting = true
	case swarm.LocalNodeStateLocked:
		s.Problem = `it is locked: run "docker swarm unlock"`
	case swarm.LocalNodeStateError:
		s.Problem = cmp.Or(info.Error, "it cannot take part")
	default:
		f, err := e.Flavor(ctx)
		if err != nil {
			return nil, err
		}
		s.Inactive, s.Unfit = true, whyUnfit(f)
	}
	if !s.Manager || s.Problem != "" {
		return s, nil
	}
	return s, addManagerState(ctx, e, s)
}

// addManagerState adds what only managers know.
func addManagerState(ctx context.Context, e *engine.Engine, s *State) error {
	found, err := e.SwarmInspect(ctx, client.SwarmInspectOptions{})
	if err != nil {
		return errs.New(errs.Unavailable, "inspect the swarm: %w", err)
	}
	nodes, err := e.NodeList(ctx, client.NodeListOptions{})
	if err != nil {
		return errs.New(errs.Unavailable, "list the nodes of the swarm: %w", err)
	}
	s.ID, s.JoinToken, s.Managers = found.Swarm.ID, found.Swarm.JoinTokens.Worker, nil
	for _, n := range nodes.Items {
		node := Node{
			ID: n.ID, Host: n.Description.Hostname, Manager: n.Spec.Role == swarm.NodeRoleManager,
			Ready:   n.Status.State == swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive,
			Down:    n.Status.State == swarm.NodeStateDown,
			Unknown: n.Status.State == swarm.NodeStateUnknown,
		}
		if node.Manager {
			node.Ready = isManager(n)
		}
		if n.ManagerStatus != nil && n.ManagerStatus.Addr != "" {
			s.Managers = append(s.Managers, n.ManagerStatus.Addr)
		}
		s.Nodes = append(s.Nodes, node)
	}
	slices.Sort(s.Managers)
	slices.SortFunc(s.Nodes, func(a, b Node) int { return strings.Compare(a.ID, b.ID) })
	return nil
}

func isManager(n swarm.Node) bool {
	return n.ManagerStatus != nil && n.ManagerStatus.Reachability == swarm.ReachabilityReachable
}

// Init makes a swarm with this engine as its manager. The other engines reach it at the IP address.
func (Docker) Init(ctx context.Context, addr string) error {
	e, err := engine.Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	_, err = e.SwarmInit(ctx, client.SwarmInitOptions{
		ListenAddr: listenAddr(addr), AdvertiseAddr: addr, DefaultAddrPool: []netip.Prefix{networksFor(addr)}, SubnetSize: 24,
	})
	if err != nil {
		return errs.New(errs.Unavailable, "make a swarm at %s: %w", addr, err)
	}
	return nil
}

// Join makes the engine a worker of the swarm that has these managers. If that fails, the engine is in
// no swarm.
func (Docker) Join(ctx context.Context, addr string, managers []string, token string) error {
	e, err := engine.Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	_, err = e.SwarmJoin(ctx, client.SwarmJoinOptions{ListenAddr: listenAddr(addr), AdvertiseAddr: addr, RemoteAddrs: managers, JoinToken: token})
	if err == nil {
		return nil
	}
	// After 20 s, the engine goes on in the background.
	_, left := e.SwarmLeave(context.WithoutCancel(ctx), client.SwarmLeaveOptions{Force: true})
	if left != nil && !errdefs.IsUnavailable(left) { // "This node is not part of a swarm"
		return errs.New(errs.Unavailable, "join the swarm of %s: %w; then leave it: %w", strings.Join(managers, ", "), err, left)
	}
	return errs.New(errs.Unavailable, "join the swarm of %s: %w", strings.Join(managers, ", "), err)
}

// SetManager makes a node of the swarm a manager or a worker, and waits until it is one. Only
// managers can do this.
func (Docker) SetManager(ctx context.Context, node string, manager bool) error {
	e, err := engine.Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	found, err := e.NodeInspect(ctx, node, client.NodeInspectOptions{})
	if err != nil {
		return errs.New(errs.Unavailable, "inspect node %s of the swarm: %w", node, err)
	}
	spec := found.Node.Spec
	spec.Role = swarm.NodeRoleWorker
	if manager {
		spec.Role = swarm.NodeRoleManager
	}
	if _, err := e.NodeUpdate(ctx, node, client.NodeUpdateOptions{Version: found.Node.Version, Spec: spec}); err != nil {
		return errs.New(errs.Unavailable, "make node %s of the swarm a %s: %w", node, spec.Role, err)
	}
	ctx, cancel := context.WithTimeout(ctx, roleTimeout)
	defer cancel()
	tick := time.NewTicker(roleInterval)
	defer tick.Stop()
	for {
		// The swarm may have no leader for a moment.
		found, err = e.NodeInspect(ctx, node, client.NodeInspectOptions{})
		// A manager that is lost is one until the others have removed it from their quorum.
		if err == nil && (manager && isManager(found.Node) || !manager && found.Node.ManagerStatus == nil) {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return errs.New(errs.Deadline, "node %s of the swarm has not become a %s within %s: check that the machines reach each other at the ports %s",
				node, spec.Role, roleTimeout, ports)
		}
	}
}

// Remove removes a node that is down from the swarm. It must not be a manager.
func (Docker) Remove(ctx context.Context, node string) error {
	e, err := engine.Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	if _, err := e.NodeRemove(ctx, node, client.NodeRemoveOptions{}); err != nil {
		return errs.New(errs.Unavailable, "remove node %s from the swarm: %w", node, err)
	}
	return nil
}

// listenAddr returns the address for all of the machine's addresses of this kind.
func listenAddr(addr string) string {
	if strings.Contains(addr, ":") {
		return "[::]:" + managerPort
	}
	return "0.0.0.0:" + managerPort
}

// networksFor returns where the swarm takes the addresses of its networks from: the half of
// 10.0.0.0/8 that this machine is not in. Otherwise containers might not reach the servers.
func networksFor(addr string) netip.Prefix {
	lower := netip.MustParsePrefix("10.0.0.0/9")
	if ip, err := netip.ParseAddr(addr); err == nil && lower.Contains(ip) {
		return netip.MustParsePrefix("10.128.0.0/9")
	}
	return lower
}

// whyUnfit says why the engine cannot be a machine of a swarm; "" if it can.
func whyUnfit(f engine.Flavor) string {
	switch {
	case f.Podman:
		return "Podman has no swarm mode"
	case f.Rootless:
		return "rootless Docker has no overlay networks"
	case f.Desktop:
		return "other machines cannot reach Docker Desktop"
	}
	return ""
}
