package machine

import (
	"context"
	"crypto/tls"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/copiespb"
	"waypoint/api/linkpb"
	"waypoint/api/machinepb"
	"waypoint/internal/link"
	"waypoint/internal/pace"
	"waypoint/machine/deadconn"
	"waypoint/machine/docker"
	"waypoint/machine/limits"
	"waypoint/machine/observe"
	"waypoint/machine/pressure"
)

// managerPort is the port of the swarm's managers.
const managerPort = 2377

// managerConnections are Docker's own connections to the managers.
func managerConnections() deadconn.Namespace {
	return deadconn.Namespace{Name: "the swarm", Path: "/proc/self/ns/net", Ports: []uint16{managerPort}}
}

// newReaper returns a reaper for the containers in the swarm's networks, and for Docker's own connections to managers.
// The swarm's leader would keep its connection to a lost manager, on which Linux repeats packets up to two minutes
// apart. Until the next packet, a manager that has returned would not hear from the leader.
func newReaper(logger hclog.Logger) *deadconn.Reaper {
	overlays := &docker.Overlays{}
	namespaces := func(ctx context.Context) ([]deadconn.Namespace, error) {
		containers, err := overlays.Namespaces(ctx)
		return append(containers, managerConnections()), err
	}
	return deadconn.New(deadconn.Config{Namespaces: namespaces, Timing: deadconn.DefaultTiming(), Logger: logger})
}

// newObserver returns the service's observer. That alerts the reaper by itself, because the servers may be away.
func newObserver(s *Service) *observe.Observer {
	cfg := observe.Config{
		Certificate:     func() *tls.Certificate { return s.cfg.Volumes.Certificate() },
		File:            s.store.path(keyFile),
		OnContactChange: func() { s.reaper.Alert() },
	}
	if limits.IsOwnMachine() {
		cfg.DockerRuns = docker.Runs
		cfg.Shortage = newShortageFinder(func() { s.memoryChanged.put(struct{}{}) })
		cfg.DialAsContainer = docker.DialAsContainer
	}
	return observe.New(cfg)
}

// newShortageFinder returns observe.Config.Shortage. That calls onLack when the memory begins to run out, which the
// cluster must hear before the machine is too slow to tell it.
func newShortageFinder(onLack func()) func() linkpb.Observation_Shortage {
	var memory pressure.Exhaustion
	lacked := false
	return func() linkpb.Observation_Shortage {
		info := readText("/proc/meminfo")
		lacks := memoryFacts(info).LacksMemory()
		if lacks && !lacked {
			onLack()
		}
		lacked = lacks

		switch {
		case memory.IsExhausted(time.Now(), info, readText("/proc/pressure/memory")):
			return linkpb.Observation_SHORTAGE_MEMORY
		case !observe.CanStartProcess():
			return linkpb.Observation_SHORTAGE_PROCESSES
		}
		return linkpb.Observation_SHORTAGE_UNSPECIFIED
	}
}

// followSwarmLeader tells the observer whether this machine leads the swarm. After an election, it aborts Docker's
// connections to a former leader that is lost, for which the engine would wait some seconds before it starts anything.
// An earlier abort would only make the engine lengthen the pauses between its tries.
func (s *Service) followSwarmLeader(ctx context.Context) error {
	found := func(leader docker.Leader) {
		s.observer.SetLeadsSwarm(leader.IsSelf)
		if !leader.Addr.IsValid() {
			return
		}

		former := s.swarmLeader.Swap(&leader.Addr)
		if former != nil && *former != leader.Addr && s.observer.Misses(*former) {
			s.leaveManager(*former)
		}
	}

	for range pace.Attempts(ctx, time.Second) {
		err := docker.FollowLeader(ctx, docker.Engine{}, found)
		found(docker.Leader{})
		if !errors.Is(err, docker.ErrStopped) && ctx.Err() == nil {
			s.cfg.Logger.Debug("failed to follow the swarm's leader", "error", err)
		}
	}
	return ctx.Err()
}

// leaveManager aborts Docker's connections to a manager that is gone.
func (s *Service) leaveManager(addr netip.Addr) {
	if err := s.reaper.AbortTo(managerConnections(), addr); err != nil {
		s.cfg.Logger.Debug("failed to abort the connections to a lost manager of the swarm", "error", err)
	}
}

// managersToLeave returns the addresses of the machines that have just gone down, except for the swarm's leader. An
// engine that was once a worker keeps its session with any manager, and gets no task while that one does not answer.
func managersToLeave(before []standing, wish *machinepb.WatchResponse, leader *netip.Addr) (addrs []netip.Addr) {
	for _, peer := range wish.GetPeers() {
		wasUp := func(earlier standing) bool { return earlier.addr == peer.GetAddr() && !earlier.isDown }
		if leader == nil || !peer.GetDown() || !slices.ContainsFunc(before, wasUp) {
			continue
		}

		text := peer.GetAddr()
		if wish.GetSettings().GetNetwork() == machinepb.Network_NETWORK_MESH {
			text = peer.GetMeshAddr()
		}
		if addr, err := parseAddr(text); err == nil && addr != *leader {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// Observation returns what the service sees of its machine and of the others. It waits for nothing.
func (s *Service) Observation() *linkpb.Observation { return s.observer.Observation() }

// standing is what the cluster says about another machine.
type standing struct {
	addr   string
	isDown bool
	// isBlocked is true while the firewall keeps the containers of the two machines apart.
	isBlocked bool
}

// followPeers tells the observer of the other machines. It has the reaper check its connections whenever the cluster
// changes its mind about one of them, and at the start, when a change may have been missed.
func (s *Service) followPeers(ctx context.Context) error {
	var last []standing
	for {
		select {
		case wish := <-s.accepted:
			s.observer.SetPeers(peersOf(wish))
			s.observer.SetServers(otherServers(wish))
			for _, addr := range managersToLeave(last, wish, s.swarmLeader.Load()) {
				s.leaveManager(addr)
			}

			now := standingsOf(wish)
			if hasNewBlock(last, now) {
				s.reaper.Hurry()
			} else if !slices.Equal(now, last) {
				s.reaper.Alert()
			}
			last = now
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// hasNewBlock reports whether the cluster has just moved a machine's work away. No connection to its containers will
// work again.
func hasNewBlock(before, now []standing) bool {
	return slices.ContainsFunc(now, func(s standing) bool {
		wasOpen := func(earlier standing) bool { return earlier.addr == s.addr && !earlier.isBlocked }
		return s.isBlocked && slices.ContainsFunc(before, wasOpen)
	})
}

// peersOf returns the addresses of the other machines in a valid wish.
func peersOf(wish *machinepb.WatchResponse) (peers []observe.Peer) {
	hasMesh := wish.GetSettings().GetNetwork() == machinepb.Network_NETWORK_MESH
	for _, peer := range wish.GetPeers() {
		outside := link.Target{Addr: peer.GetAddr(), Key: peer.GetStoreKey()}
		peers = append(peers, observe.Peer{Machine: peer.GetName(), Target: outside})

		// The mesh can fail by itself.
		if hasMesh && len(peer.GetPublicKey()) > 0 {
			inside := link.Target{Addr: peer.GetMeshAddr(), Key: peer.GetStoreKey()}
			peers = append(peers, observe.Peer{Machine: peer.GetName(), InMesh: true, Target: inside})
		}
	}
	return peers
}

// otherServers returns the addresses of the servers on the other machines. Containers have only IPv4.
func otherServers(wish *machinepb.WatchResponse) (addrs []netip.AddrPort) {
	for _, text := range wish.GetServerAddrs() {
		addr, err := netip.ParseAddrPort(text)
		isThere := func(peer *machinepb.Peer) bool { return peer.GetAddr() == addr.Addr().String() && !peer.GetDown() }
		if err == nil && addr.Addr().Is4() && slices.ContainsFunc(wish.GetPeers(), isThere) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

func standingsOf(wish *machinepb.WatchResponse) (all []standing) {
	isDeposed := slices.ContainsFunc(wish.GetVolumes(), func(v *copiespb.Volume) bool {
		return slices.Contains(v.GetDeposed(), wish.GetMachine().GetName())
	})
	for _, peer := range wish.GetPeers() {
		isBlocked := isDeposed || peer.GetDeposed() || peer.GetIsolated()
		all = append(all, standing{addr: peer.GetAddr(), isDown: peer.GetDown(), isBlocked: isBlocked})
	}
	return all
}
