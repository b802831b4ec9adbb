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
	"waypoint/internal/hostnet"
	"waypoint/internal/pace"
	"waypoint/runner/engine"
)

// Docker is the Engine that the Docker CLI would use on this machine. Each method connects by itself.
type Docker struct{}

// State is what an engine knows about the swarm that it is in.
type State struct {
	Inactive bool   // the engine is in no swarm
	Starting bool   // the engine is looking for the managers of its swarm
	Problem  string // why the engine cannot take part in its swarm, or finds no leader
	Unfit    string // why the engine can never be in a swarm; set only if it is in none

	Manager  bool     // the engine is a manager
	Managers []string // the host:port of each manager, sorted

	// Only managers know these fields.
	ID        string // the ID of the swarm
	JoinToken string // the token with which workers join
	CreatedAt time.Time
	Nodes     []Node // sorted by ID
	// ShortCertificates is true if a node's certificate can expire while its machine is off for some weeks.
	ShortCertificates bool
	// IsPatient is true after SetPatient.
	IsPatient bool
	// Labels has the labels of machines as their nodes have them, by the IDs of the nodes.
	Labels map[string]map[string]string
}

// Node is one engine of a swarm.
type Node struct {
	ID      string
	Host    string
	Manager bool // the node is a manager, or is becoming one
	Leader  bool
	Ready   bool // for a manager: the other managers reach it; for a worker: it takes tasks
	Down    bool // the managers have lost contact with the node
	Unknown bool // a new leader of the swarm has not heard from the node yet, and has not given up on it either

	JoinedAt time.Time
}

const (
	managerPort  = "2377"
	roleTimeout  = time.Minute            // how long a node may take to become a manager or a worker
	roleInterval = 200 * time.Millisecond // the time between two checks of a node's role
	// ports are the ports at which the machines of a swarm must reach each other, for messages.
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
		flavor, err := e.Flavor(ctx)
		if err != nil {
			return nil, err
		}
		s.Inactive = true
		s.Unfit = whyUnfit(flavor)
	}
	if !s.Manager || s.Problem != "" {
		return s, nil
	}
	return s, addManagerState(ctx, e, s)
}

// addManagerState adds to a state what only managers know.
func addManagerState(ctx context.Context, e *engine.Engine, s *State) error {
	found, err := e.SwarmInspect(ctx, client.SwarmInspectOptions{})
	if err != nil {
		return errs.New(errs.Unavailable, "inspect the swarm: %w", err)
	}
	nodes, err := e.NodeList(ctx, client.NodeListOptions{})
	if err != nil {
		return errs.New(errs.Unavailable, "list the nodes of the swarm: %w", err)
	}
	s.ID = found.Swarm.ID
	s.CreatedAt = found.Swarm.CreatedAt
	s.JoinToken = found.Swarm.JoinTokens.Worker
	s.ShortCertificates = hasShortCertificates(found.Swarm)
	s.IsPatient = found.Swarm.Spec.Dispatcher.HeartbeatPeriod == patientHeartbeat
	s.Managers = nil // The list of nodes replaces the peers that the engine has reported.
	s.Labels = map[string]map[string]string{}
	for _, n := range nodes.Items {
		if n.ManagerStatus != nil && n.ManagerStatus.Addr != "" {
			s.Managers = append(s.Managers, n.ManagerStatus.Addr)
		}
		s.Nodes = append(s.Nodes, describeNode(n))
		s.Labels[n.ID] = engine.MachineOf(n).Labels
	}
	slices.Sort(s.Managers)
	slices.SortFunc(s.Nodes, func(a, b Node) int { return strings.Compare(a.ID, b.ID) })
	return nil
}

func describeNode(n swarm.Node) Node {
	node := Node{
		ID:      n.ID,
		Host:    n.Description.Hostname,
		Manager: n.Spec.Role == swarm.NodeRoleManager,
		Ready:   n.Status.State == swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive,
		Down:    n.Status.State == swarm.NodeStateDown,
		Unknown: n.Status.State == swarm.NodeStateUnknown,
		Leader:  n.ManagerStatus != nil && n.ManagerStatus.Leader,

		JoinedAt: n.CreatedAt,
	}
	// "docker swarm init --force-new-cluster" drops the lost managers from the Raft group, but leaves them their role.
	// Docker refuses to demote such a node, and removes it like a worker. It would only count it as down after 30 s.
	if node.Manager && n.ManagerStatus == nil && (node.Down || node.Unknown) {
		node.Manager = false
		node.Down = true
		node.Unknown = false
	}
	if node.Manager {
		node.Ready = isReachableManager(n)
	}
	return node
}

func isReachableManager(n swarm.Node) bool {
	return n.ManagerStatus != nil && n.ManagerStatus.Reachability == swarm.ReachabilityReachable
}

// hasRole reports whether a node has finished becoming a manager or a worker. A lost manager has not become a worker
// until the other managers have removed it from their quorum.
func hasRole(n swarm.Node, role swarm.NodeRole) bool {
	if role == swarm.NodeRoleManager {
		return isReachableManager(n)
	}
	return n.ManagerStatus == nil
}

// Init makes a swarm with this engine as its manager. The other engines reach the manager at the given IP address.
// The swarm's networks stay away from this machine's routes, and from the networks and addresses in avoid.
func (Docker) Init(ctx context.Context, addr string, avoid ...string) error {
	e, err := engine.Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	used := append(hostnet.Routes(), parseNetworks(append(avoid, addr))...)
	_, err = e.SwarmInit(ctx, client.SwarmInitOptions{
		ListenAddr:      listenAddr(addr),
		AdvertiseAddr:   addr,
		DefaultAddrPool: []netip.Prefix{choosePool(used)},
		SubnetSize:      24,
	})
	if err != nil {
		return errs.New(errs.Unavailable, "make a swarm at %s: %w", addr, err)
	}
	return nil
}

// Join makes the engine a worker of the swarm that has these managers. If that fails, the engine is in no swarm.
func (Docker) Join(ctx context.Context, addr string, managers []string, token string) error {
	e, err := engine.Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	_, err = e.SwarmJoin(ctx, client.SwarmJoinOptions{
		ListenAddr:    listenAddr(addr),
		AdvertiseAddr: addr,
		RemoteAddrs:   managers,
		JoinToken:     token,
	})
	if err == nil {
		return nil
	}
	// After 20 seconds the engine reports an error but keeps trying in the background, so it is told to leave. If it is
	// in no swarm, it answers with Unavailable.
	_, leaveErr := e.SwarmLeave(context.WithoutCancel(ctx), client.SwarmLeaveOptions{Force: true})
	names := strings.Join(managers, ", ")
	if leaveErr != nil && !errdefs.IsUnavailable(leaveErr) {
		return errs.New(errs.Unavailable, "join the swarm of %s: %w; then leave it: %w", names, err, leaveErr)
	}
	return errs.New(errs.Unavailable, "join the swarm of %s: %w", names, err)
}

// SetManager makes a node of the swarm a manager or a worker, and waits until the node has that role. This engine must
// be a manager.
func (Docker) SetManager(ctx context.Context, node string, manager bool) error {
	e, err := engine.Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	if manager {
		if err := compactLog(ctx, e); err != nil {
			return errs.New(errs.Unavailable, "take a snapshot of the swarm for its new manager: %w", err)
		}
	}

	role := swarm.NodeRoleWorker
	if manager {
		role = swarm.NodeRoleManager
	}
	setRole := func() error {
		if err := e.Managers.ChangeNode(ctx, node, func(spec *swarm.NodeSpec) { spec.Role = role }); err != nil {
			return errs.New(errs.Unavailable, "make node %s of the swarm a %s: %w", node, role, err)
		}
		return nil
	}
	if err := setRole(); err != nil {
		return err
	}

	waiting, cancel := context.WithTimeout(ctx, roleTimeout)
	defer cancel()
	for range pace.Attempts(waiting, roleInterval) {
		// Errors are ignored, because the swarm may have no leader for a moment.
		found, err := e.NodeInspect(waiting, node, client.NodeInspectOptions{})
		if err == nil && hasRole(found.Node, role) {
			// The swarm tells a demoted node of its role only at the node's next change, or after up to 5 s: see
			// reconcileRole in swarmkit. A promotion before that would take half a minute.
			return setRole()
		}
	}
	return errs.New(errs.Deadline, "node %s of the swarm has not become a %s within %s: "+
		"check that the machines reach each other at the ports %s", node, role, roleTimeout, ports)
}

// NeedsRole reports whether a node has tasks whose placement asks for its role. The swarm ends them when that changes.
func (Docker) NeedsRole(ctx context.Context, node string) (bool, error) {
	e, err := engine.Connect(ctx)
	if err != nil {
		return false, err
	}
	defer e.Close()

	running := client.Filters{}.Add("node", node).Add("desired-state", string(swarm.TaskStateRunning))
	tasks, err := e.Managers.TaskList(ctx, client.TaskListOptions{Filters: running})
	if err != nil {
		return false, errs.New(errs.Unavailable, "list the containers of node %s: %w", node, err)
	}
	isOfRole := func(constraint string) bool { return strings.HasPrefix(constraint, "node.role") }
	return slices.ContainsFunc(tasks.Items, func(t swarm.Task) bool {
		return t.Spec.Placement != nil && slices.ContainsFunc(t.Spec.Placement.Constraints, isOfRole)
	}), nil
}

// Remove removes a node from the swarm, also if Docker does not count it as down yet. The node must not be a manager.
func (Docker) Remove(ctx context.Context, node string) error {
	e, err := engine.Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	if _, err := e.NodeRemove(ctx, node, client.NodeRemoveOptions{Force: true}); err != nil {
		return errs.New(errs.Unavailable, "remove node %s from the swarm: %w", node, err)
	}
	return nil
}

// listenAddr returns the address at which a manager listens on all of the machine's addresses, in the IP version of
// addr.
func listenAddr(addr string) string {
	if strings.Contains(addr, ":") {
		return "[::]:" + managerPort
	}
	return "0.0.0.0:" + managerPort
}

// whyUnfit says why an engine cannot be in a swarm, or returns "" if it can.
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
