// Package standby keeps a machine ready to start what other machines run: it remembers today's servers, tells them to
// the containers, and has the machine's registry keep the images of all services. It reports what is still missing.
//
// It must not know about jobs, nor how the report reaches the cluster.
package standby

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"

	"waypoint/api/runnerpb"
	"waypoint/internal/atomicfile"
	"waypoint/internal/logonce"
	"waypoint/internal/serverlist"
	"waypoint/internal/task"
	"waypoint/runner/engine"
	"waypoint/runner/images"
)

const (
	interval     = 5 * time.Second  // the pause between two rounds
	roundTimeout = 30 * time.Second // how long a round waits for the servers and the swarm
)

// Cluster is a connection to the servers. Package client implements it, and documents the methods.
type Cluster interface {
	Conn() grpc.ClientConnInterface
	LearnServers(addrs []string)
}

// Config is what a Standby needs.
type Config struct {
	Cluster Cluster
	// ServersFile keeps the addresses of the servers over restarts. If it is empty, they are not kept.
	ServersFile string
	// InSwarm is true if the runner looks after the Docker engine of its machine.
	InSwarm bool
	// Registry is nil if the runner serves no images.
	Registry *images.Registry
	// OnReport is called when the result of Report has changed. It must not block.
	OnReport func()
	Logger   hclog.Logger
}

// Standby does the work of this package for one runner.
type Standby struct {
	cfg     Config
	lists   chan []string // has the list of servers that the containers have yet to get
	servers []string      // the newest list; only the goroutine that follows the servers uses it
	report  atomic.Pointer[runnerpb.ServiceReport]

	// Only the goroutine that looks at the services uses these fields.
	wasMissing []string // the images that the registry lacked in the round before
	sightings  sightings
}

// New returns a Standby, and tells the connection the servers that the runner knew when it last ran.
func New(cfg Config) *Standby {
	s := &Standby{cfg: cfg, lists: make(chan []string, 1), sightings: newSightings(time.Now())}
	s.setServers(serverlist.Read(cfg.ServersFile))
	if cfg.InSwarm && cfg.Registry != nil {
		s.report.Store(&runnerpb.ServiceReport{})
	}
	return s
}

// Report returns what would keep services from starting, or nil if the runner does not look at them.
func (s *Standby) Report() *runnerpb.ServiceReport { return s.report.Load() }

// Run works until ctx ends, and returns ctx's error. Failures are logged.
func (s *Standby) Run(ctx context.Context) error {
	var tasks sync.WaitGroup
	if s.cfg.InSwarm || s.cfg.ServersFile != "" {
		tasks.Go(func() { repeat(ctx, s.followServers, s.warner("cannot update the list of servers, retrying")) })
	}
	if s.cfg.InSwarm {
		tasks.Go(func() { engine.PublishServers(ctx, s.lists, s.warner("cannot tell containers the servers, retrying")) })
	}
	if s.Report() != nil {
		tasks.Go(func() { repeat(ctx, s.lookAtServices, s.warner("cannot look after the swarm's services, retrying")) })
	}
	<-ctx.Done()
	tasks.Wait()
	return ctx.Err()
}

// warner returns a function that logs each cause of failure once, until it gets nil.
func (s *Standby) warner(message string) func(error) {
	var causes logonce.Filter
	return func(err error) {
		if err == nil {
			causes.Reset()
		} else if causes.First(err.Error()) {
			s.cfg.Logger.Warn(message, "error", err)
		}
	}
}

// repeat runs rounds until ctx ends, and passes their results to report.
func repeat(ctx context.Context, round func(context.Context) error, report func(error)) {
	for {
		limited, cancel := context.WithTimeout(ctx, roundTimeout)
		err := round(limited)
		cancel()
		if task.Sleep(ctx, interval) != nil {
			return
		}
		report(err)
	}
}

// followServers takes over the cluster's list of servers. A quorum confirms that list, and it has the servers that are
// down too, because they may be the first to return.
func (s *Standby) followServers(ctx context.Context) error {
	addrs, err := s.askServers(ctx)
	if err != nil || len(addrs) == 0 {
		return err
	}
	if !slices.Equal(addrs, s.servers) {
		s.setServers(addrs)
	}
	path := s.cfg.ServersFile
	if path == "" || slices.Equal(addrs, serverlist.Read(path)) {
		return nil
	}
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), atomicfile.Write(path, serverlist.Format(addrs), 0o600))
}

// askServers returns the addresses of all servers. A server of release 0.3 names none.
func (s *Standby) askServers(ctx context.Context) ([]string, error) {
	answer, err := runnerpb.NewRunnerServiceClient(s.cfg.Cluster.Conn()).GetSwarm(ctx, &runnerpb.GetSwarmRequest{})
	if err != nil {
		return nil, fmt.Errorf("ask for the servers: %w", err)
	}
	return answer.GetServerAddrs(), nil
}

func (s *Standby) setServers(addrs []string) {
	if len(addrs) == 0 {
		return
	}
	s.servers = addrs
	s.cfg.Cluster.LearnServers(addrs)
	select {
	case <-s.lists:
	default:
	}
	s.lists <- addrs
}
