// Package observe finds the parts of a machine that fail while the machine runs: Docker, a disk, or the link to another
// machine. It writes nothing to a disk, and its answer waits for nothing that it watches.
//
// It must not know what the cluster concludes, which takes the observations of all machines.
package observe

import (
	"cmp"
	"context"
	"crypto/tls"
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
	// OnContactChange is called when another machine begins or ceases to answer. It must not block.
	OnContactChange func()
}

// Observer watches one machine. It is safe for concurrent use.
type Observer struct {
	cfg      Config
	newPeers chan struct{}

	mu      sync.Mutex
	peers   []Peer
	probes  map[string]*probe // by the key of the peer
	engine  Engine
	stopped countdown // of the looks that have not found Docker
	disks   map[string]*disk
}

// Engine is what the last survey of Docker has found.
type Engine struct {
	Hangs       bool
	DataDir     string // empty if it is not known
	LeadsSwarm  bool
	SwarmMisses []string // the host names of the nodes with which the swarm has lost contact
}

// New returns an observer that has no peers yet.
func New(cfg Config) *Observer {
	return &Observer{cfg: cfg, newPeers: make(chan struct{}, 1), stopped: stoppedAtStart, disks: map[string]*disk{}}
}

// Run watches until ctx ends.
func (o *Observer) Run(ctx context.Context) error { return task.Run(ctx, o.runProbes, o.watchMachine) }

// SetPeers replaces the addresses that are probed.
func (o *Observer) SetPeers(peers []Peer) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.peers = peers
	task.Wake(o.newPeers)
}

// SetEngine takes the result of a survey.
func (o *Observer) SetEngine(found Engine) {
	o.mu.Lock()
	defer o.mu.Unlock()
	found.DataDir = cmp.Or(found.DataDir, o.engine.DataDir)
	o.engine = found
}

// Observation returns what is known now.
func (o *Observer) Observation() *linkpb.Observation {
	o.mu.Lock()
	defer o.mu.Unlock()

	seen := &linkpb.Observation{}
	switch {
	case o.stopped.isOver():
		seen.Docker = linkpb.Observation_DOCKER_STOPPED
	case o.engine.Hangs:
		seen.Docker = linkpb.Observation_DOCKER_HANGS
	default:
		seen.LeadsSwarm = o.engine.LeadsSwarm
		seen.SwarmMisses = slices.Clone(o.engine.SwarmMisses)
	}

	for _, d := range o.disks {
		seen.Disk = max(seen.GetDisk(), d.condition())
	}
	for _, peer := range o.peers {
		if p := o.probes[peer.key()]; p != nil {
			seen.Contacts = append(seen.Contacts, p.contact())
		}
	}
	return seen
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
