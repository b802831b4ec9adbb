// Package machine is the machine service, which runs as root on each machine. It does what a server and a runner must
// not be able to do: it keeps the mesh, the firewall rules and the volumes with copies as the cluster wants them, and
// reboots its machine when that is drained for a reboot. It aborts the connections of containers to lost machines,
// limits what containers use together, installs the system's updates, and reports facts about the machine.
//
// The service takes no orders but the answers to its own calls, and the fixed steps of checkpoints and trials. For
// the runner, it lists what containers have written. It must not know how the cluster decides what it wants.
//
// The service keeps its WireGuard key and the last configuration in /var/lib/waypoint-machine. At boot it applies
// that configuration before Docker starts, so the mesh and the swarm return without any server. Docker waits for the
// service for at most 30 seconds, and also starts if the service fails.
//
// The network stays as it is while no server answers, and after the machine's token was revoked. When the service
// stops, the rules, the mesh's interface and the mounted store stay too, so apps keep running. Answers that wait for
// a copy are held until the service is back.
//
// The unit must have no mount namespace, as PrivateTmp= would give it, because Docker could not see the volumes.
package machine

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"waypoint/api/copiespb"
	"waypoint/api/linkpb"
	"waypoint/api/machinepb"
	"waypoint/internal/confined"
	"waypoint/internal/task"
	"waypoint/machine/deadconn"
	"waypoint/machine/fencing"
	"waypoint/machine/firewall"
	"waypoint/machine/guard"
	"waypoint/machine/incident"
	"waypoint/machine/limits"
	"waypoint/machine/mesh"
	"waypoint/machine/observe"
	"waypoint/machine/packages"
)

// Config is what a Service needs.
type Config struct {
	// Dir is an existing directory for the key of the mesh, and for what the cluster wanted last.
	Dir string
	// Cluster calls with the machine's token.
	Cluster Cluster
	System  System
	// Volumes may be nil if Run is not called.
	Volumes Volumes
	Logger  hclog.Logger
}

// Cluster is a connection to the servers. Package client implements it, and documents the methods.
type Cluster interface {
	Conn() grpc.ClientConnInterface
	LearnServers(addrs []string)
	Current() string
	Avoid(addr string)
}

// System starts and stops the machine. Systemd implements it, and documents the methods.
type System interface {
	Reboot(ctx context.Context) error
	IsShuttingDown(ctx context.Context) bool
}

// Volumes keeps the volumes with copies of the machine. Package copies implements it, and documents the methods.
type Volumes interface {
	Run(ctx context.Context) error
	Follow(wish *machinepb.WatchResponse)
	Facts() *copiespb.StoreFacts
	Certificate() *tls.Certificate
}

const (
	// repairInterval is the time between two checks of the mesh. While a peer is not reached, the service checks after
	// shortInterval, because the setup of a machine waits for the report.
	repairInterval = 5 * time.Second
	shortInterval  = 500 * time.Millisecond
	// settleTime lets a burst of changes to the machine's firewall end before the own rules are checked.
	settleTime = 100 * time.Millisecond
	// retryInterval is the time after which a failed reboot, or a failed watch of the firewall, is tried again.
	retryInterval = 30 * time.Second
)

// Service is the machine service.
type Service struct {
	cfg    Config
	api    machinepb.MachineServiceClient
	store  store
	ready  chan struct{}
	reaper *deadconn.Reaper
	guard  *guard.Guard

	observer  *observe.Observer
	fence     *fencing.Fence
	incidents *incident.Log
	limits    *limits.Keeper
	engine    *engineLimits
	packages  *packages.Updater

	// The goroutines of Run tell each other the latest news through these channels.
	wishes        latest[*machinepb.WatchResponse]
	accepted      latest[*machinepb.WatchResponse]
	surveys       latest[survey]
	swarmFaults   latest[swarmFaults]
	rulesChanged  latest[struct{}]
	memoryChanged latest[struct{}]
	facts         latest[*machinepb.Facts]
	tcpPorts      latest[[]uint16]
	portErrors    latest[error]
	checks        chan struct{} // unbuffered, so a value shows that keep has received it

	swarmLeader atomic.Pointer[netip.Addr] // the last one that was known; nil if none was

	keeper keeper
}

// keeper is the state of the one goroutine that changes the machine.
type keeper struct {
	link  *mesh.Link
	table firewall.Table
	marks firewall.Table // marks the packets of confined containers
	key   *mesh.Key      // nil until it could be read or made

	wish    *machinepb.WatchResponse // the last valid answer of the cluster; nil if there was none
	plan    plan                     // what wish means
	refusal error                    // why a later answer was not taken
	swarm   swarmMembers
	faults  swarmFaults
	dataDir string // where Docker has its data; empty if that is not known

	drain       *machinepb.Drain // never from the disk, because it may have ended since
	rebootAfter time.Time
	rebootError error

	portError error // why the ports of apps are not open in ufw or firewalld

	// problem and reached are what was logged last.
	problem string
	reached string
}

// New returns a service. It changes nothing yet.
func New(cfg Config) *Service {
	incidents := incident.NewLog(cfg.Logger)
	s := &Service{
		cfg:           cfg,
		api:           machinepb.NewMachineServiceClient(cfg.Cluster.Conn()),
		store:         store{dir: cfg.Dir},
		ready:         make(chan struct{}),
		reaper:        newReaper(cfg.Logger),
		guard:         &guard.Guard{BuildsFile: confined.BuildsFile},
		incidents:     incidents,
		limits:        limits.New(cfg.Dir, incidents, cfg.Logger),
		engine:        newEngineLimits(cfg, incidents),
		packages:      packages.New(limits.IsOwnMachine(), cfg.Logger),
		wishes:        newLatest[*machinepb.WatchResponse](),
		accepted:      newLatest[*machinepb.WatchResponse](),
		surveys:       newLatest[survey](),
		swarmFaults:   newLatest[swarmFaults](),
		rulesChanged:  newLatest[struct{}](),
		memoryChanged: newLatest[struct{}](),
		facts:         newLatest[*machinepb.Facts](),
		tcpPorts:      newLatest[[]uint16](),
		portErrors:    newLatest[error](),
		checks:        make(chan struct{}),
		keeper:        keeper{link: mesh.New(cfg.Logger)},
	}
	s.observer = newObserver(s)
	s.fence = &fencing.Fence{
		Contacts:   func() []*linkpb.Contact { return s.Observation().GetContacts() },
		Containers: s.limits.Containers,
		Logger:     cfg.Logger,
	}
	return s
}

// Ready is closed when the service has tried to apply what it keeps on disk. That needs neither a server nor Docker.
func (s *Service) Ready() <-chan struct{} { return s.ready }

// Check returns nil if the service can still observe its machine and change it. It waits until ctx ends for that.
func (s *Service) Check(ctx context.Context) error {
	// No restart mends a disk, and only this process can tell the cluster of it.
	if s.Observation().GetDisk() != linkpb.Observation_DISK_UNSPECIFIED {
		return nil
	}

	select {
	case s.checks <- struct{}{}:
		return nil
	case <-ctx.Done():
		return errors.New("the service no longer applies what the cluster wants")
	}
}

// Run runs the service until ctx ends. No failure ends it, because the mesh may depend on this process; failures are
// logged and reported instead. The interface and the rules stay when Run returns.
func (s *Service) Run(ctx context.Context) error {
	defer s.keeper.link.Close()
	if limits.IsOwnMachine() {
		s.limits.Prepare()
	}
	s.restore()
	s.repair(ctx)
	close(s.ready)
	return task.Run(ctx, s.keep, s.follow, s.report, s.watchEngine, s.watchRules, s.openPorts, s.keepLimits,
		s.followPeers, s.observer.Run, s.fence.Run, s.syncImages, s.repairTunnels, s.reaper.Run, s.guard.Run, s.engine.run,
		s.routeVisitors, s.followSwarmLeader, s.packages.Run, s.serveLayers, s.cfg.Volumes.Run)
}

func (s *Service) keepLimits(ctx context.Context) error {
	if !limits.IsOwnMachine() {
		return nil
	}
	return s.limits.Run(ctx)
}

// restore reads what the service has kept on disk. If that is lost, the cluster and the engine tell it again.
func (s *Service) restore() {
	wish, members, err := s.store.load()
	if err != nil {
		s.cfg.Logger.Error("failed to read the last configuration; waiting for a server", "error", err)
	}
	s.keeper.swarm.restore(members, time.Now())
	if wish != nil {
		s.accept(wish)
	}
}

// keep changes the machine after each piece of news, and repairs it from time to time.
func (s *Service) keep(ctx context.Context) error {
	k := &s.keeper
	// The cluster's wishes wait for the first survey, or the first rules could cut an adopted swarm apart.
	var wishes latest[*machinepb.WatchResponse]
	timer := time.NewTimer(shortInterval)
	defer timer.Stop()
	for {
		select {
		case wish := <-wishes:
			k.drain = wish.GetMachine().GetDrain()
			s.accept(wish)
			s.limits.Follow(wish)
			s.packages.Follow(wish)
			s.tcpPorts.put(validPorts(wish.GetOpenTcpPorts()))
		case k.faults = <-s.swarmFaults:
		case k.portError = <-s.portErrors:
		case found := <-s.surveys:
			wishes = s.wishes
			k.swarm.note(found, time.Now())
			if found.dirs.Data != "" {
				k.dataDir = found.dirs.Data
				s.engine.dirs.Store(found.dirs)
			}
		case <-s.rulesChanged:
			if err := task.Sleep(ctx, settleTime); err != nil {
				return err
			}
			k.table.Doubt()
			k.marks.Doubt()
		case <-s.checks:
			continue
		case <-s.memoryChanged:
		case <-timer.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		timer.Reset(s.repair(ctx))
	}
}

// accept takes what the cluster wants, unless it is invalid.
func (s *Service) accept(wish *machinepb.WatchResponse) {
	k := &s.keeper
	next, err := planFor(wish)
	if err != nil {
		k.refusal = fmt.Errorf("the network stays as it is, because its new configuration is invalid: %w", err)
		return
	}
	s.accepted.put(wish)
	wish = lasting(wish)
	if !proto.Equal(wish, k.wish) {
		s.cfg.Logger.Info("applying the configuration", "network", next.network, "peers", len(wish.GetPeers()))
	}
	k.wish = wish
	k.plan = next
	k.refusal = nil
	s.cfg.Cluster.LearnServers(wish.GetServerAddrs())
}

// repair makes the machine as the cluster wants it, has the result reported, and returns when to look again.
func (s *Service) repair(ctx context.Context) time.Duration {
	k := &s.keeper
	if k.wish == nil && k.refusal == nil {
		return repairInterval // A report would claim that all is as the cluster wants it.
	}
	// The configuration is on disk before the cluster hears that it applies, and before a reboot.
	members := k.swarm.outside(k.plan.mesh.Addr)
	saveErr := s.store.save(k.wish, members)
	keyErr := s.loadKey()
	confines, rulesErr := s.applyRules(ctx, members)
	status, meshErr := s.applyMesh()
	s.noteReached(status)

	facts := readFacts(k.dataDir)
	s.rebootIfDue(ctx, facts.GetBootId())
	if ctx.Err() != nil {
		return repairInterval // The failures are those of the interruption.
	}
	if k.key != nil {
		public := k.key.PublicKey()
		facts.PublicKey = public[:]
	}
	facts.Observes = true
	facts.Confines = confines
	facts.KeepsOffline = confines && k.wish.GetKeepOffline()
	facts.Mesh = status.Kind
	facts.MeshPeers = status.Reached
	facts.HiddenSubnets = k.faults.hiddenSubnets
	facts.BlockedNodes = k.faults.blockedNodes
	facts.Store = s.cfg.Volumes.Facts()
	facts.Limits = s.limits.Facts()
	facts.Packages = s.packages.Facts()
	facts.Incidents = s.reportedIncidents()
	problems := errors.Join(k.refusal, saveErr, keyErr, rulesErr, meshErr, k.rebootError, k.portError, s.guard.Problem())
	facts.Problem = s.noteProblem(problems)
	s.facts.put(facts)
	if status.Kind != "" && len(status.Reached) < len(k.plan.mesh.Peers) {
		return shortInterval
	}
	return repairInterval
}

func (s *Service) loadKey() error {
	if s.keeper.key != nil {
		return nil
	}
	key, err := mesh.LoadKey(s.store.path(keyFile))
	if err == nil {
		s.keeper.key = &key
	}
	return err
}

// applyRules writes the firewall rules, and reports whether those for confined containers are in effect.
func (s *Service) applyRules(ctx context.Context, members []netip.Addr) (confines bool, err error) {
	k := &s.keeper
	if k.plan.network == machinepb.Network_NETWORK_UNSPECIFIED {
		return false, nil
	}
	rules := k.plan.rules(members)
	rules.Confinement = confinementFor(k.wish)
	err = k.table.Apply(ctx, rules)
	if err != nil || rules.Confinement == nil {
		return false, err
	}
	err = k.marks.Apply(ctx, rules.Confinement)
	return err == nil, err
}

func (s *Service) applyMesh() (mesh.Status, error) {
	k := &s.keeper
	switch {
	case k.plan.network == machinepb.Network_NETWORK_NONE:
		return mesh.Status{}, k.link.Remove()
	case k.plan.network == machinepb.Network_NETWORK_MESH && k.key != nil:
		return k.link.Apply(*k.key, k.plan.mesh)
	}
	return mesh.Status{}, nil
}

func (s *Service) rebootIfDue(ctx context.Context, bootID string) {
	k := &s.keeper
	if !isRebootDue(k.drain, bootID) {
		k.rebootAfter = time.Time{}
		k.rebootError = nil
		return
	}
	if time.Now().Before(k.rebootAfter) {
		return
	}
	k.rebootAfter = time.Now().Add(retryInterval)
	if s.cfg.System.IsShuttingDown(ctx) {
		return
	}
	s.cfg.Logger.Info("the machine is drained; rebooting", "drain", k.drain.GetId())
	k.rebootError = s.cfg.System.Reboot(ctx)
}

// isRebootDue reports whether a machine's own drain asks it to end the boot with this ID.
func isRebootDue(drain *machinepb.Drain, bootID string) bool {
	isForReboot := drain.GetReason() == machinepb.Drain_REASON_REBOOT && !drain.GetPatch()
	isDrained := drain.GetPhase() == machinepb.Drain_PHASE_DRAINED
	return isForReboot && isDrained && bootID != "" && drain.GetBootId() == bootID
}

// noteReached logs with which machines the mesh works, if that has changed.
func (s *Service) noteReached(status mesh.Status) {
	reached := strings.Join(status.Reached, ",")
	if reached != s.keeper.reached {
		s.cfg.Logger.Info("the sessions of the mesh have changed", "reached", reached, "wireguard", status.Kind)
	}
	s.keeper.reached = reached
}

// noteProblem logs a problem if it is new, and returns it as one line that fits a report.
func (s *Service) noteProblem(err error) string {
	problem := ""
	if err != nil {
		problem = fit(strings.ReplaceAll(err.Error(), "\n", "; "), maxProblem)
	}
	switch problem {
	case s.keeper.problem:
	case "":
		s.cfg.Logger.Info("the machine is as the cluster wants it again")
	default:
		s.cfg.Logger.Error("the machine is not as the cluster wants it; retrying", "error", problem)
	}
	s.keeper.problem = problem
	return problem
}

// latest is a channel with one sender, whose receiver gets only the newest value.
type latest[T any] chan T

func newLatest[T any]() latest[T] { return make(latest[T], 1) }

// put replaces a value that was not received yet. It never blocks.
func (l latest[T]) put(value T) {
	select {
	case <-l:
	default:
	}
	l <- value
}
