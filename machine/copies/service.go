package copies

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/proto"

	"waypoint/api/copiespb"
	"waypoint/api/linkpb"
	"waypoint/api/machinepb"
	"waypoint/internal/link"
	"waypoint/internal/pace"
	"waypoint/internal/task"
	"waypoint/machine/btrfs"
	"waypoint/machine/pause"
	"waypoint/machine/trial"
)

// Config is what a Service needs.
type Config struct {
	Store btrfs.Config
	// KeyFile has the key by which servers and other machines know this one. It is made if it is missing.
	KeyFile string
	// HealthFile has the results and the times of the checks for damage. It must be outside of the store.
	HealthFile string
	// TrialDir is the directory for trial.New.
	TrialDir string
	// CheckInterval is the time between two scrubs, and between two comparisons with a copy. Zero means a week.
	CheckInterval time.Duration
	// BootID is the kernel's ID of the running boot, as the machine's facts have it.
	BootID string
	// Links is copiespb.Dir.
	Links string
	// API calls with the machine's token.
	API    copiespb.CopiesServiceClient
	Engine Engine
	// Pauser pauses apps for checkpoints. The service runs it.
	Pauser *pause.Pauser
	// Listen opens link.Port. It is called again after a failure.
	Listen func() (net.Listener, error)
	// Observe returns what servers get from the method of that name. If it is nil, the service lacks the method.
	Observe func() *linkpb.Observation
	Logger  hclog.Logger
}

// Engine is the machine's container engine.
type Engine interface {
	// StopUsers stops the containers that mount a volume, each within its own grace period but at most grace. It
	// returns when none of them runs.
	StopUsers(ctx context.Context, v *copiespb.Volume, grace time.Duration) error
	// LimitFiles makes writes beyond an offset of a file fail, in the running containers that can write to a volume.
	LimitFiles(ctx context.Context, v *copiespb.Volume, bytes uint64) error
	// Fill makes a directory equal to the plain volume that the volume's fill names.
	Fill(ctx context.Context, v *copiespb.Volume, dir string) error
}

// Service keeps the volumes that the cluster lists for its machine. It does nothing until a server has answered, so no
// app starts on files that were left behind while the machine was off.
type Service struct {
	cfg     Config
	paths   paths
	cluster shared[cluster]
	pool    *link.Pool
	traffic traffic
	batches barriers

	health    *healthFile
	comparing chan struct{} // has a value while a volume is compared with a copy

	checkpoints sync.Map // by project and workspace: a channel that is closed when the next checkpoint may begin

	trial      *trial.Machine
	trialRound shared[[]byte] // what this machine has written in the running trial

	opening sync.Mutex // held while the store is opened
	own     shared[own]
	isHung  shared[bool]
	room    shared[roomReading]

	measuring sync.Mutex                   // held while the store is measured
	facts     shared[*copiespb.StoreFacts] // the last measurement; a value is never changed
}

// own is what a service has got hold of on its machine.
type own struct {
	certificate *tls.Certificate
	store       *btrfs.Store // nil until a volume needs it
	linkError   error
	storeError  error
}

// New returns a service. It changes nothing but its key file.
func New(cfg Config) *Service {
	cfg.CheckInterval = cmp.Or(cfg.CheckInterval, defaultCheckInterval)
	s := &Service{cfg: cfg, paths: paths(cfg.Links), comparing: make(chan struct{}, 1)}
	s.health = loadHealth(cfg.HealthFile, cfg.Logger)
	s.pool = link.NewPool(s.Certificate)
	s.trial = trial.New(cfg.TrialDir, &trialVolume{service: s})
	s.cfg.Store.OnHang = s.isHung.set
	s.loadCertificate()
	s.facts.set(s.measureStore())
	return s
}

// Certificate returns the certificate by which servers and other machines know this one, or nil if it has none yet.
func (s *Service) Certificate() *tls.Certificate { return s.own.get().certificate }

// Follow takes an answer of a server. It does not block.
func (s *Service) Follow(wish *machinepb.WatchResponse) {
	s.cluster.update(func(c *cluster) { c.follow(wish) })
}

// Run keeps the volumes until ctx ends. No failure ends it. Apps keep their files when it returns.
func (s *Service) Run(ctx context.Context) error {
	defer s.pool.Close()
	err := task.Run(ctx, s.serve, s.runHolders, s.runStore, s.watchRoom, s.checkStore, s.evictSnapshots,
		s.cfg.Pauser.Run, s.trial.Run)
	if store := s.own.get().store; store != nil {
		err = errors.Join(err, store.Close())
	}
	return err
}

// measureStore may wait for the store's disk.
func (s *Service) measureStore() *copiespb.StoreFacts {
	o := s.own.get()
	facts := &copiespb.StoreFacts{Problem: describe(errors.Join(o.linkError, o.storeError)), ShowsSubpaths: true, MakesClones: true}
	if o.certificate != nil {
		facts.Key = link.KeyOf(o.certificate.Leaf)
	}
	if o.store == nil {
		facts.Unsupported = describe(btrfs.Supported())
		return facts
	}
	usage := o.store.Usage()
	facts.UsedBytes = usage.Used
	facts.LimitBytes = usage.Limit
	problem := cmp.Or(usage.Problem, s.countersProblem(usage.TornFile))
	if facts.Problem == "" && problem != "" {
		facts.Problem = describe(errors.New(problem))
	}
	ids, _ := o.store.Volumes() // A store that cannot be read fails its volumes, which report that.
	c := s.cluster.get()
	for _, id := range ids {
		if c.self != "" && isID(id) && c.volumes[id] == nil && len(facts.Strays) < maxListed {
			facts.Strays = append(facts.Strays, o.store.Volume(id).Dir())
		}
	}
	slices.Sort(facts.Strays)
	return facts
}

func (s *Service) loadCertificate() {
	certificate, err := loadCertificate(s.cfg.KeyFile)
	s.own.update(func(o *own) {
		o.linkError = err
		if err == nil {
			o.certificate = certificate
		}
	})
}

// serve answers on the machine's port until ctx ends.
func (s *Service) serve(ctx context.Context) error {
	for range pace.Attempts(ctx, lateLimit) {
		if s.own.get().certificate == nil {
			s.loadCertificate()
		}
		if certificate := s.own.get().certificate; certificate != nil {
			err := s.listen(ctx, certificate)
			s.own.update(func(o *own) { o.linkError = err })
		}
	}
	return ctx.Err()
}

func (s *Service) listen(ctx context.Context, certificate *tls.Certificate) error {
	listener, err := s.cfg.Listen()
	if err != nil {
		return fmt.Errorf("open the port for the copies of volumes: %w", err)
	}
	s.own.update(func(o *own) { o.linkError = nil })
	admit := func(client *x509.Certificate) error { return s.cluster.get().admit(client) }
	links := link.NewServer(certificate, admit)
	linkpb.RegisterLinkServiceServer(links, server{service: s})
	defer links.Stop()
	defer context.AfterFunc(ctx, links.Stop)()
	return links.Serve(listener)
}

// dial returns a client for the service of another machine.
func (s *Service) dial(machine string) (linkpb.LinkServiceClient, error) {
	if o := s.own.get(); o.certificate == nil {
		return nil, o.linkError
	}
	peer := s.cluster.get().peer(machine)
	return s.pool.Client(link.Target{Addr: peer.GetAddr(), Key: peer.GetStoreKey()})
}

// runStore looks after the store once it is open. A store that exists is opened at once, so that it is ready when a
// server answers, and its strays are reported.
func (s *Service) runStore(ctx context.Context) error {
	if btrfs.Exists(s.cfg.Store) {
		_, _ = s.openStore(ctx) // The facts have the failure.
	}
	for s.own.await(ctx, func(o *own) bool { return o.store != nil }) {
		err := s.own.get().store.Run(ctx)
		if task.Sleep(ctx, lateLimit) != nil {
			break
		}
		s.cfg.Logger.Error("failed to look after the volume storage; retrying", "error", err)
	}
	return ctx.Err()
}

func (s *Service) openStore(ctx context.Context) (*btrfs.Store, error) {
	s.opening.Lock()
	defer s.opening.Unlock()
	if store := s.own.get().store; store != nil {
		return store, nil
	}
	store, err := btrfs.Open(ctx, s.cfg.Store)
	if err != nil {
		err = fmt.Errorf("open the volume storage: %w", err)
		s.own.update(func(o *own) { o.storeError = err })
		return nil, err
	}
	s.own.update(func(o *own) {
		o.store = store
		o.storeError = nil
	})
	return store, nil
}

// files returns a volume in the store. It makes the store if this is the machine's first volume.
func (s *Service) files(ctx context.Context, id string) (*btrfs.Volume, error) {
	store, err := s.openStore(ctx)
	if err != nil {
		return nil, err
	}
	return store.Volume(id), nil
}

// running is a holder at work.
type running struct {
	*holder
	stop func()
}

// runHolders runs a holder for each volume that the cluster lists.
func (s *Service) runHolders(ctx context.Context) error {
	group := task.NewGroup(ctx)
	holders := map[string]running{} // by ID
	for ctx.Err() == nil {
		var volumes map[string]*copiespb.Volume
		changed := s.cluster.read(func(c *cluster) { volumes = c.volumes })
		for id, v := range volumes {
			if holders[id].holder == nil {
				h := s.newHolder(v)
				holders[id] = running{holder: h, stop: start(ctx, group, h.run)}
			} else if !proto.Equal(holders[id].volume(), v) {
				holders[id].last.set(v)
			}
		}
		for id, h := range holders {
			if volumes[id] == nil {
				// The files stay, because servers that were restored from an older snapshot do not list them either.
				h.stop()
				h.warn(ctx, "failed to give up the volume", s.paths.removeExcept(id))
				delete(holders, id)
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return errors.Join(group.Wait(), ctx.Err())
}

func (s *Service) newHolder(v *copiespb.Volume) *holder {
	name := v.GetProject() + "/" + v.GetWorkspace() + "/" + v.GetName()
	h := &holder{service: s, id: v.GetId(), logger: s.cfg.Logger.With("volume", name), warnedAt: map[string]time.Time{}}
	h.last.set(v)
	return h
}

func (s *Service) setWriter(id string, w *writer) {
	s.cluster.update(func(c *cluster) { c.writers = replaced(c.writers, id, w) })
}

func (s *Service) setReceiver(id string, r *receiver) {
	s.cluster.update(func(c *cluster) { c.receivers = replaced(c.receivers, id, r) })
}
