package machine

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/internal/hostnet"
	"waypoint/internal/pace"
	"waypoint/internal/task"
	"waypoint/machine/docker"
	"waypoint/machine/limits"
	"waypoint/machine/observe"
)

const (
	surveyInterval = 15 * time.Second
	surveyTimeout  = 10 * time.Second
	hangTimeout    = 5 * time.Second
	// heartbeatTime covers a heartbeat of the swarm's leader, which sends one each second.
	heartbeatTime = 3 * time.Second
	// memberMemory is how long a member may be missing from incomplete surveys. It covers a reboot.
	memberMemory = 10 * time.Minute
	// firstRepairPause is the least time between two restarts of the engine. It doubles with each restart.
	firstRepairPause = 2 * time.Minute
)

// survey is what this machine's Docker engine knows. It is empty if the engine does not answer.
type survey struct {
	dirs docker.Dirs
	// members are the addresses of the swarm's nodes, whether or not the cluster knows their machines.
	members []netip.Addr
	// isAnswer is true if the engine has said which members it knows.
	isAnswer bool
	// isComplete is true if there are no other members. A worker knows only the nodes that it has contact with.
	isComplete bool
	// ready has the gossip addresses of the nodes that are ready, by their host names. Only a manager knows them.
	ready map[string]netip.AddrPort
	// hangs is true if the engine has not even answered what needs no swarm.
	hangs bool
	// missing has the host names of the nodes that have lost contact. Only the swarm's leader knows them.
	missing []string
}

// watchEngine asks the engine from time to time who is in its swarm, and looks for faults of its network.
func (s *Service) watchEngine(ctx context.Context) error {
	overlays := &docker.Overlays{}
	failures := nodeFailures{}
	for range pace.Attempts(ctx, surveyInterval) {
		found, err := surveyEngine(ctx)
		if err != nil {
			s.cfg.Logger.Debug("failed to ask the Docker engine for its swarm", "error", err)
		}
		s.surveys.put(found)
		s.observer.SetEngine(observe.Engine{Hangs: found.hangs, DataDir: found.dirs.Data, SwarmMisses: found.missing})
		namespaces, _ := overlays.Namespaces(ctx) // After an error, they are the last known ones.
		s.swarmFaults.put(swarmFaults{
			hiddenSubnets: hiddenSubnets(namespaces, hostnet.Routes()),
			blockedNodes:  failures.findBlocked(ctx, found.ready),
		})
	}
	return ctx.Err()
}

// routeVisitors gives the instances of apps the address from which their visitors come. It outlasts restarts of the
// engine.
func (s *Service) routeVisitors(ctx context.Context) error {
	failed := func(container string, err error) {
		s.cfg.Logger.Warn("visitors will come from the instance's own address", "container", container, "error", err)
	}
	for range pace.Attempts(ctx, time.Second) {
		err := docker.RouteVisitors(ctx, docker.Engine{}, failed)
		if !errors.Is(err, docker.ErrStopped) && ctx.Err() == nil {
			s.cfg.Logger.Debug("failed to follow the starts of containers", "error", err)
		}
	}
	return ctx.Err()
}

// repairTunnels restarts an engine that has started containers which other machines can never reach.
func (s *Service) repairTunnels(ctx context.Context) error {
	if !limits.IsOwnMachine() {
		return nil
	}
	tunnels := &docker.Tunnels{}
	pause := firstRepairPause
	var notBefore time.Time
	for range pace.Attempts(ctx, surveyInterval) {
		network, err := tunnels.FindBroken(ctx)
		if err != nil && !errors.Is(err, docker.ErrStopped) {
			s.cfg.Logger.Debug("failed to check the swarm's networks", "error", err)
		}
		if network == "" || time.Now().Before(notBefore) {
			continue
		}
		s.cfg.Logger.Warn("restarting Docker, which has started containers that other machines cannot reach",
			"network", network)
		if err := docker.Restart(ctx); err != nil {
			s.cfg.Logger.Error(`failed to restart Docker: run "waypoint machine reboot" for this machine`, "error", err)
		}
		notBefore = time.Now().Add(pause)
		pause *= 2
	}
	return ctx.Err()
}

func (s *Service) syncImages(ctx context.Context) error {
	return docker.Engine{}.SyncImages(ctx, s.cfg.Logger)
}

// surveyEngine returns what it has found out, also with an error.
func surveyEngine(ctx context.Context) (survey, error) {
	engine, err := docker.Engine{}.Connect()
	if errors.Is(err, docker.ErrStopped) {
		return survey{}, nil
	}
	if err != nil {
		return survey{}, err
	}
	defer engine.Close()

	found, err := askEngine(ctx, engine)
	found.hangs = errors.Is(err, context.DeadlineExceeded) && hangs(ctx, engine)
	return found, err
}

// hangs asks the engine what needs no swarm. Even "docker info" waits while that has no leader. For its version, the
// engine asks containerd, without which no container starts or stops.
func hangs(ctx context.Context, engine *client.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, hangTimeout)
	defer cancel()
	_, err := engine.ContainerList(ctx, client.ContainerListOptions{Limit: 1})
	if err == nil {
		_, err = engine.ServerVersion(ctx, client.ServerVersionOptions{})
	}
	return errors.Is(err, context.DeadlineExceeded)
}

func askEngine(ctx context.Context, engine *client.Client) (survey, error) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	answer, err := engine.Info(ctx, client.InfoOptions{})
	if err != nil {
		return survey{}, err
	}
	found := survey{dirs: docker.DirsOf(answer.Info)}
	own := answer.Info.Swarm
	found.add(own.NodeAddr)
	for _, manager := range own.RemoteManagers {
		found.add(manager.Addr)
	}
	switch {
	case own.LocalNodeState == swarm.LocalNodeStateInactive:
		found.isComplete = true
	case own.LocalNodeState != swarm.LocalNodeStateActive:
		return found, nil
	case own.ControlAvailable:
		err = found.addNodes(ctx, engine, own.NodeID)
		found.isComplete = err == nil
	default:
		err = found.addNeighbors(ctx, engine)
	}
	found.isAnswer = err == nil
	return found, err
}

// addNodes adds the nodes of the swarm, which only a manager with a quorum can list.
func (s *survey) addNodes(ctx context.Context, engine *client.Client, ownID string) error {
	nodes, err := engine.NodeList(ctx, client.NodeListOptions{})
	s.ready = map[string]netip.AddrPort{}
	leads := false
	for _, node := range nodes.Items {
		addr, invalid := parseAddr(node.Status.Addr)
		if invalid == nil && !addr.IsLoopback() && node.Status.State == swarm.NodeStateReady {
			s.ready[node.Description.Hostname] = netip.AddrPortFrom(addr, swarmGossipPort)
		}
		s.add(node.Status.Addr)
		if node.ManagerStatus != nil {
			s.add(node.ManagerStatus.Addr)
			leads = leads || (node.ID == ownID && node.ManagerStatus.Leader)
		}
	}
	if leads {
		s.missing = confirmMissing(ctx, engine, missingHosts(nodes.Items))
	}
	return err
}

// confirmMissing returns those of some hosts that are still missing a moment later. A new leader counts each manager as
// unreachable until its first heartbeat, and any leader so counts one that has just been promoted.
func confirmMissing(ctx context.Context, engine *client.Client, hosts []string) []string {
	if len(hosts) == 0 || task.Sleep(ctx, heartbeatTime) != nil {
		return nil
	}

	nodes, _ := engine.NodeList(ctx, client.NodeListOptions{}) // An engine that has lost its quorum misses nobody.
	again := missingHosts(nodes.Items)
	return slices.DeleteFunc(hosts, func(host string) bool { return !slices.Contains(again, host) })
}

// missingHosts returns the sorted host names that have no node in contact with the swarm's leader. A machine that has
// joined the swarm again has left a node behind that is down.
func missingHosts(nodes []swarm.Node) []string {
	inContact := map[string]bool{}
	for _, node := range nodes {
		manager := node.ManagerStatus
		isUnreachable := manager != nil && manager.Reachability == swarm.ReachabilityUnreachable
		host := node.Description.Hostname
		inContact[host] = inContact[host] || (node.Status.State != swarm.NodeStateDown && !isUnreachable)
	}

	maps.DeleteFunc(inContact, func(_ string, isIn bool) bool { return isIn })
	return slices.Sorted(maps.Keys(inContact))
}

// addNeighbors adds the nodes with which the engine shares an overlay network. All nodes share the network "ingress".
func (s *survey) addNeighbors(ctx context.Context, engine *client.Client) error {
	overlays := client.Filters{}.Add("driver", "overlay")
	networks, err := engine.NetworkList(ctx, client.NetworkListOptions{Filters: overlays})
	for _, network := range networks.Items {
		found, inspectErr := engine.NetworkInspect(ctx, network.ID, client.NetworkInspectOptions{})
		err = errors.Join(err, inspectErr)
		for _, peer := range found.Network.Peers {
			s.add(peer.IP.String())
		}
	}
	return err
}

// add adds an address, which may have a port. It ignores what engines say of a node whose address they do not know.
func (s *survey) add(text string) {
	if withPort, err := netip.ParseAddrPort(text); err == nil {
		text = withPort.Addr().String()
	}
	addr, err := parseAddr(text)
	if err == nil && !addr.IsLoopback() {
		s.members = append(s.members, addr)
	}
}

// swarmMembers remembers the addresses of the swarm's nodes. The firewall must let them in even if their machines are
// not registered, or else it would cut an adopted swarm apart. The zero value knows no members.
type swarmMembers struct {
	seen map[netip.Addr]time.Time
}

// restore takes the members that were on disk.
func (m *swarmMembers) restore(members []netip.Addr, now time.Time) {
	m.note(survey{members: members}, now)
}

// note takes the result of a survey. Nobody is forgotten while the engine does not answer.
func (m *swarmMembers) note(found survey, now time.Time) {
	if m.seen == nil || found.isComplete {
		m.seen = map[netip.Addr]time.Time{}
	}
	for _, addr := range found.members {
		m.seen[addr] = now
	}
	for addr, seen := range m.seen {
		switch {
		case !found.isAnswer:
			m.seen[addr] = now
		case now.Sub(seen) > memberMemory:
			delete(m.seen, addr)
		}
	}
}

// outside returns the sorted members that are not in the mesh. The zero prefix means that there is no mesh.
func (m *swarmMembers) outside(mesh netip.Prefix) []netip.Addr {
	return slices.DeleteFunc(slices.SortedFunc(maps.Keys(m.seen), netip.Addr.Compare), mesh.Contains)
}
