// Package observe finds the parts of a machine that fail while the machine runs. It tries what apps need: to start a
// process, to write to a disk, to ask Docker, and to connect to another machine, also from a container. It writes nothing
// to a disk, and its answer waits for nothing that it watches.
//
// It must not know what the cluster concludes, which takes the observations of all machines.
package observe

import (
	"cmp"
	"context"
	"crypto/tls"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"

	"waypoint/api/linkpb"
	"waypoint/internal/task"
)

// Config is what an Observer needs.
type Config struct {
	// Certificate returns the certificate by which the other machines know this one, or nil if it has none.
	Certificate func() *tls.Certificate
	// DockerRuns reports whether Docker's process exists. It is nil if Docker is none of the service's business.
	DockerRuns func() bool
	// File is a file on the disk that has the machine's system. It is opened for writing, but never changed.
	File string
	// Shortage returns what the machine lacks just now. It may be nil.
	Shortage func() linkpb.Observation_Shortage
	// DialAsContainer opens and closes a TCP connection by the route that containers have. The error is fs.ErrNotExist
	// if there is no such route to try. The function may be nil.
	DialAsContainer func(ctx context.Context, addr netip.AddrPort) error
	// OnContactChange is called when another machine begins or ceases to answer. It must not block.
	OnContactChange func()
}

// Observer watches one machine. It is safe for concurrent use.
type Observer struct {
	cfg      Config
	newPeers chan struct{}

	mu         sync.Mutex
	peers      []Peer
	servers    []netip.AddrPort
	probes     map[string]*probe // by the key of the peer
	engine     Engine
	leadsSwarm bool
	stopped    countdown // of the looks that have not found Docker
	booting    countdown // of the looks until the machine should have started
	disks      map[string]*disk
	shortages  shortages
	egress     linkpb.Observation_Egress
}

// Engine is what the last survey of Docker has found.
type Engine struct {
	Hangs       bool
	DataDir     string   // empty if it is not known
	SwarmMisses []string // the host names of the nodes with which the swarm has lost contact
}

// New returns an observer that has no peers yet.
func New(cfg Config) *Observer {
	o := &Observer{cfg: cfg, newPeers: make(chan struct{}, 1), stopped: stoppedAtStart, disks: map[string]*disk{}}

	// At a boot, Docker waits for the machine service. If it runs already, only that service has restarted.
	if cfg.DockerRuns != nil && !cfg.DockerRuns() {
		o.booting = bootLooks
	}
	return o
}

// Run watches until ctx ends.
func (o *Observer) Run(ctx context.Context) error {
	return task.Run(ctx, o.runProbes, o.watchMachine, o.watchEgress)
}

// SetPeers replaces the addresses that are probed.
func (o *Observer) SetPeers(peers []Peer) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.peers = peers
	task.Wake(o.newPeers)
}

// SetServers replaces the addresses of the servers on other machines, which each container may reach.
func (o *Observer) SetServers(addrs []netip.AddrPort) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.servers = addrs
}

// SetLeadsSwarm takes whether the machine's engine is the leader of the swarm.
func (o *Observer) SetLeadsSwarm(leads bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.leadsSwarm = leads
}

// SetEngine takes the result of a survey.
func (o *Observer) SetEngine(found Engine) {
	o.mu.Lock()
	defer o.mu.Unlock()

	if found.DataDir != "" {
		o.booting = min(o.booting, containerLooks)
	}
	found.DataDir = cmp.Or(found.DataDir, o.engine.DataDir)
	if found.DataDir != o.engine.DataDir {
		// No further look would correct what the last one has found on the former disk.
		delete(o.disks, filepath.Join(o.engine.DataDir, dockerFile))
	}
	o.engine = found
}

// Observation returns what is known now.
func (o *Observer) Observation() *linkpb.Observation {
	o.mu.Lock()
	defer o.mu.Unlock()

	seen := &linkpb.Observation{
		Shortage: o.shortages.lasting(),
		Egress:   o.egress,
		Booting:  !o.booting.isOver(),
		InDoubt:  o.shortages.isNew() || o.stopped < stoppedLooks,
	}
	switch {
	case o.stopped.isOver():
		seen.Docker = linkpb.Observation_DOCKER_STOPPED
	case o.engine.Hangs:
		seen.Docker = linkpb.Observation_DOCKER_HANGS
	default:
		seen.LeadsSwarm = o.leadsSwarm
		seen.SwarmMisses = slices.Clone(o.engine.SwarmMisses)
	}

	for _, d := range o.disks {
		seen.Disk = max(seen.GetDisk(), d.condition())
		seen.InDoubt = seen.GetInDoubt() || d.isInDoubt()
	}
	for _, peer := range o.peers {
		if p := o.probes[peer.key()]; p != nil {
			seen.Contacts = append(seen.Contacts, p.contact())
		}
	}
	return seen
}

// Misses reports whether the peer at an address has ceased to answer.
func (o *Observer) Misses(addr netip.Addr) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, p := range o.probes {
		if p.peer.Addr == addr.String() && p.contact().GetMisses() > 0 {
			return true
		}
	}
	return false
}

// runProbes runs a probe for each peer.
func (o *Observer) runProbes(ctx context.Context) error {
	var running task.WaitGroup
	defer running.Wait()

	for {
		select {
		case <-o.newPeers:
			o.replaceProbes(ctx, &running)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// replaceProbes starts the probes of new peers, and stops those of former ones.
func (o *Observer) replaceProbes(ctx context.Context, running *task.WaitGroup) {
	o.mu.Lock()
	defer o.mu.Unlock()

	wanted := map[string]*probe{}
	for _, peer := range o.peers {
		p := cmp.Or(o.probes[peer.key()], wanted[peer.key()])
		if p == nil {
			probing, stop := context.WithCancel(ctx)
			p = newProbe(peer, o.cfg, stop)
			running.Go(func() { p.run(probing) })
		}
		wanted[peer.key()] = p
	}

	for key, p := range o.probes {
		if wanted[key] == nil {
			p.stop()
		}
	}
	o.probes = wanted
}
