// Package agent is one server node: it reads the configuration, creates the node's parts,
// connects them, runs them, and stops them in order. It is the only package that knows all
// of the parts. It must hold no logic of its own beyond this assembly.
package agent

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"

	"waypoint/agent/archiver"
	"waypoint/agent/edge"
	"waypoint/agent/edge/zone/provider"
	"waypoint/agent/leader/jobs"
	"waypoint/agent/leader/journal"
	"waypoint/agent/leader/notify"
	"waypoint/agent/probation"
	"waypoint/api/nodepb"
	"waypoint/cluster"
	"waypoint/errs"
	"waypoint/fsm"
	"waypoint/fsm/state"
	"waypoint/internal/backoff"
	"waypoint/internal/handoff"
	"waypoint/internal/link"
	"waypoint/internal/logfile"
	"waypoint/internal/logs/collect"
	"waypoint/internal/task"
	uploads "waypoint/internal/upload/store"
	rpcbucket "waypoint/rpc/bucket"
	"waypoint/rpc/diagnosis/vitals"
	rpchostname "waypoint/rpc/hostname"
	rpcimage "waypoint/rpc/image"
	"waypoint/rpc/serve"
	"waypoint/rpc/session/activity"
	"waypoint/rpc/session/attach"
	"waypoint/rpc/session/exec"
	"waypoint/rpc/session/instance"
	"waypoint/rpc/session/runner"
	"waypoint/rpc/session/tunnel"
	"waypoint/version"
)

// Agent is one node. Make it with New and run it once.
type Agent struct {
	logger         hclog.Logger
	userToken      string // set only if this process has bootstrapped the cluster
	cluster        *cluster.Cluster
	server         *serve.Server // serves the gRPC API
	jobs           *jobs.Jobs
	edge           *edge.Edge
	appPorts       *edge.Ports // nil if the node serves no URLs
	links          *link.Pool  // connects the edge to the writers of volumes
	dnsProvider    *provider.Provider
	lookedForMark  chan struct{} // closed once this node, as the leader, has looked for a restored cluster in the bucket
	hostnames      *rpchostname.Service
	uploads        *uploads.Store
	images         *rpcimage.Service
	archives       *archiver.Archiver
	probation      *probation.Keeper
	allVitals      *vitals.Cache
	restarts       *notify.RestartCounter
	silentMachines func() []string
	lock           lockService
	bucket         *rpcbucket.Access
	journals       *journal.Task
	audit          *logfile.Log       // nil if the audit log is off
	appLogs        *collect.Collector // keeps the log lines of apps and sends them to log drains
	usageFile      string             // carries the figures of charts over a restart
	urls           urlPorts
	http           httpPort

	// Sessions are the streams of the instances, runners and users that are attached to this node.
	node        attach.Node // what the sessions know of this node
	instances   *instance.Registry
	execs       *exec.Sessions
	runners     *runner.Registry
	tunnels     *tunnel.Tunnels
	activity    *activity.Tracker
	endSessions context.CancelCauseFunc

	leaving atomic.Bool // the context of Run has ended
}

// Info describes a node that is ready.
type Info struct {
	NodeID        string
	Name          string
	Addr          string // advertised host:port
	URLAddr       string // host:port of the URL service; "" if the node serves no URLs
	URLProblem    string // why the node serves no URLs although their port is not turned off
	DNSAddr       string // host:port at which the node answers for the cluster's domain; "" if it answers no queries
	HTTPAddr      string // host:port of health checks and metrics; "" if the node has no HTTPS port
	HTTPProblem   string // why the node has no HTTPS port although the port is not turned off
	ClusterID     string
	CAFingerprint string // "sha256:<hex>"
	UserToken     string // the first user's token; set only in the process that has bootstrapped the cluster
}

const (
	// joinTimeout bounds bootstrapping or restoring a cluster, and one attempt to join one.
	joinTimeout = time.Minute
	// maxJoinPause is the longest time between two such attempts.
	maxJoinPause = 10 * time.Second
)

// New opens the node whose data is in cfg.DataDir. If cfg says so, it first bootstraps, restores or
// joins a cluster. The context bounds only New. Nothing is served before Run.
func New(ctx context.Context, cfg Config, logger hclog.Logger) (*Agent, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	a := &Agent{logger: logger, http: httpPort{uiKey: rand.Text()}}
	store := state.New()
	machine := fsm.New(store, logger.Named("fsm"))
	machine.MaxState = int64(cmp.Or(cfg.StateLimit, DefaultStateLimit)) << 20
	settings := cluster.Config{
		DataDir:         cfg.DataDir,
		Name:            cfg.Name,
		Profile:         cfg.Profile,
		LogStore:        cfg.LogStore,
		SnapshotAfter:   uint64(cfg.SnapshotAfter),
		SnapshotEvery:   cfg.SnapshotEvery,
		ListenAddr:      cfg.Addr,
		AdvertiseAddr:   cfg.Advertise,
		Ports:           cfg.ports(),
		GossipAddr:      cfg.GossipAddr,
		GossipAdvertise: cfg.GossipAdvertise,
		RetryJoin:       cfg.RetryJoin,
		Build:           version.Build(),
		Logger:          logger.Named("cluster"),
		Store:           store,
		FSM:             machine,
		BeforeLeave:     a.beforeLeave,
		Fatal:           cfg.Fatal,
	}
	if err := a.initialize(ctx, cfg, settings); err != nil {
		return nil, err
	}
	var err error
	if a.cluster, err = cluster.Open(ctx, settings); err != nil {
		return nil, err
	}
	if err := a.openParts(ctx, cfg, store); err != nil {
		return nil, errors.Join(err, a.closePorts(), a.cluster.Close())
	}
	return a, nil
}

// openParts opens the node's ports and files, and creates everything that works on top of the cluster.
func (a *Agent) openParts(ctx context.Context, cfg Config, store *state.Store) (err error) {
	if err := a.openPorts(ctx); err != nil {
		return err
	}
	if a.uploads, err = openUploads(cfg.DataDir, store, a.logger); err != nil {
		return err
	}
	if a.audit, err = cfg.Audit.open(cfg.DataDir, a.logger); err != nil {
		return err
	}
	if err := a.assemble(cfg, store); err != nil {
		return err
	}
	return a.newHTTP(cfg.HTTP, store)
}

// initialize fills an empty data directory. A directory can be filled only once, and the user token is
// shown only once, so initialize first checks for problems that would stop the node right afterward.
func (a *Agent) initialize(ctx context.Context, cfg Config, settings cluster.Config) error {
	if cfg.Bootstrap || cfg.JoinToken != "" || cfg.Restore != "" {
		if err := cfg.checkFirstStart(ctx); err != nil {
			return err
		}
	}
	if cfg.JoinToken != "" {
		return a.join(ctx, cfg, settings)
	}

	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	switch {
	case cfg.Bootstrap:
		bootstrapped, err := cluster.Bootstrap(ctx, settings)
		if err != nil {
			return err
		}
		a.userToken = bootstrapped.UserToken
	case cfg.Restore != "":
		// The node's own store must stay empty until cluster.Open loads the restored data into it.
		scratch := state.New()
		settings.Store = scratch
		settings.FSM = fsm.New(scratch, a.logger.Named("fsm"))
		if err := cluster.Restore(ctx, settings, cfg.Restore, cfg.Keyring); err != nil {
			return err
		}
	}
	return nil
}

// join waits until the cluster answers, because its servers may start in any order. A refusal ends the wait.
func (a *Agent) join(ctx context.Context, cfg Config, settings cluster.Config) error {
	began, pause := time.Now(), backoff.New(time.Second, maxJoinPause)
	for {
		attempt, cancel := context.WithTimeout(ctx, joinTimeout)
		err := cluster.Join(attempt, settings, cfg.JoinToken)
		cancel()

		isOutOfTime := cfg.JoinTimeout > 0 && time.Since(began) >= cfg.JoinTimeout
		if !errs.Is(err, errs.Unavailable) || isOutOfTime {
			return err
		}
		a.logger.Info("waiting until the cluster answers; -join-timeout limits that")
		if pause.Wait(ctx) != nil {
			return err
		}
	}
}

// Ready is closed when the node serves and has caught up.
func (a *Agent) Ready() <-chan struct{} { return a.cluster.Membership.Ready() }

// Check fails if the node hangs. It waits for that until ctx ends.
func (a *Agent) Check(ctx context.Context) error { return a.cluster.Consensus.Replica.Check(ctx) }

// Info describes the node. The description is complete once the node is ready.
func (a *Agent) Info() Info {
	self := a.cluster.Self
	return Info{
		NodeID:        self.GetId(),
		Name:          self.GetName(),
		Addr:          self.GetAddr(),
		URLAddr:       a.urls.addr(self.GetAddr()),
		URLProblem:    a.urls.problem,
		DNSAddr:       self.GetDnsAddr(),
		HTTPAddr:      a.http.addr(self.GetAddr()),
		HTTPProblem:   a.http.problem,
		ClusterID:     a.cluster.Identity.ClusterID,
		CAFingerprint: a.cluster.CAFingerprint(),
		UserToken:     a.userToken,
	}
}

// ServiceInfo lists the services that the node offers, by full name.
func (a *Agent) ServiceInfo() map[string]grpc.ServiceInfo { return a.server.GetServiceInfo() }

// Run serves until ctx ends, then leaves the cluster gracefully and returns nil. If the node
// fails first, Run returns the error that ended the node.
func (a *Agent) Run(ctx context.Context) error {
	// Sessions and logs outlive ctx, because the node goes on serving while it leaves.
	sessions, endSessions := context.WithCancelCause(context.WithoutCancel(ctx))
	defer endSessions(nil)
	a.endSessions = endSessions
	stopWatching := context.AfterFunc(ctx, func() { a.leaving.Store(true) })
	defer stopWatching()
	logging, endLogging := context.WithCancel(context.WithoutCancel(ctx))
	defer endLogging()

	clusterEnded := make(chan struct{})
	group := task.NewGroup(context.WithoutCancel(ctx))
	group.Go("cluster", func(groupCtx context.Context) error {
		defer close(clusterEnded)
		// The node leaves when ctx ends, and also when another task of the group fails.
		running, stop := context.WithCancelCause(ctx)
		defer stop(nil)
		stopWatching := context.AfterFunc(groupCtx, func() { stop(context.Cause(groupCtx)) })
		defer stopWatching()
		return unlessCanceled(a.cluster.Run(running))
	})
	group.Go("api", func(context.Context) error { return a.serve() })
	group.Go("http", func(context.Context) error { return a.http.serve() })
	group.Go("end of the api", func(ctx context.Context) error {
		<-clusterEnded
		a.server.Stop()
		endLogging() // There are no more calls to audit.
		edgeErr := a.edge.Close()
		a.links.Close()
		a.lock.server.EndWatches()
		return errors.Join(edgeErr, a.http.stop(context.WithoutCancel(ctx)))
	})
	if a.audit != nil {
		group.Go("audit log", func(context.Context) error { return a.audit.Run(logging) })
	}
	group.Go("log lines", func(context.Context) error { return a.appLogs.Run(logging) })
	group.Go("figures of charts", func(context.Context) error {
		a.instances.Usage.Keep(logging, a.usageFile, a.logger)
		return nil
	})
	group.Go("instances", func(context.Context) error { return unlessCanceled(a.instances.Run(sessions)) })
	group.Go("exec sessions", func(context.Context) error { return unlessCanceled(a.execs.Run(sessions)) })
	group.Go("tunnels", func(context.Context) error { return a.tunnels.Run(sessions, a.cluster.AcceptData) })
	group.Go("direct connections", func(context.Context) error {
		a.tunnels.RunDirect(sessions)
		return nil
	})
	if dir := handoff.Dir(); dir != "" {
		group.Go("connections of containers", func(context.Context) error {
			a.tunnels.RunHandoff(sessions, dir)
			return nil
		})
	}
	group.Go("urls", func(context.Context) error { return a.serveURLs(sessions) })
	group.Go("zone", func(context.Context) error { return a.serveZone(sessions) })
	group.Go("uploads", func(context.Context) error { return a.uploads.Run(sessions) })
	group.Go("vitals", func(context.Context) error { return a.allVitals.Run(sessions) })
	group.Go("restarts", func(context.Context) error { return a.restarts.Run(sessions) })
	group.Go("archives", func(context.Context) error { return a.archives.Run(sessions) })
	group.Go("upgrade", func(context.Context) error { return a.lookAfterUpgrade(sessions) })
	group.Go("databases", func(context.Context) error { return a.maintainDatabases(sessions) })
	group.Go("downloads", func(context.Context) error { return a.reportDownloads(sessions) })
	group.Go("schedules", func(context.Context) error { return a.runSchedules(sessions) })
	group.Go("activity", func(context.Context) error { return unlessCanceled(a.activity.Run(sessions)) })
	group.Go("images", func(context.Context) error { return a.images.Run(sessions) })
	group.Go("runners", func(context.Context) error { return unlessCanceled(a.runners.Run(sessions)) })
	group.Go("streams of users", func(context.Context) error {
		return unlessCanceled(a.node.WhileDrained(sessions, a.server.MoveUsers))
	})
	group.Go("sessions", func(context.Context) error {
		<-clusterEnded
		endSessions(errLeaving)
		return nil
	})
	return group.Wait()
}

// serve answers calls until the server is stopped, or until package cluster has ended and closed
// the listener. A closed listener is no error here, because Cluster.Run reports why it has ended.
func (a *Agent) serve() error {
	err := a.server.Serve(a.cluster.GRPCListener())
	if errors.Is(err, grpc.ErrServerStopped) || errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

var errLeaving = errs.New(errs.Unavailable, "this node is leaving: use another one")

// How long the steps of leaving may take.
const (
	moveShare    = 2               // Sessions get 1/moveShare of the time for leaving to move to other nodes.
	maxMoveTime  = 8 * time.Second // Sessions never get more time than this to move.
	flushTimeout = time.Second     // for copying the log lines of apps to other nodes
	callsTimeout = 3 * time.Second // for the calls in flight to finish
)

// beforeLeave is the part of leaving that concerns clients. It takes these steps in order:
//
//  1. Sessions are asked to move while the node still serves them, and requests for URLs finish.
//  2. The sessions that have not moved are ended.
//  3. The log lines of apps are flushed while the other nodes can still be reached.
//  4. Calls in flight finish while Raft still runs.
func (a *Agent) beforeLeave(ctx context.Context) {
	moveTime := maxMoveTime
	if deadline, ok := ctx.Deadline(); ok {
		moveTime = min(moveTime, time.Until(deadline)/moveShare)
	}
	moving, cancel := context.WithTimeout(ctx, moveTime)
	defer cancel()
	var instancesLeft, runnersLeft int
	_ = task.Run(moving, // None of these functions returns an error.
		func(ctx context.Context) error {
			instancesLeft = a.instances.Drain(ctx)
			return nil
		},
		func(ctx context.Context) error {
			runnersLeft = a.runners.Drain(ctx)
			return nil
		},
		func(ctx context.Context) error {
			a.edge.Shutdown(ctx)
			return nil
		},
		func(ctx context.Context) error {
			if a.appPorts != nil {
				a.appPorts.Shutdown(ctx)
			}
			return nil
		},
	)
	if instancesLeft+runnersLeft > 0 {
		a.logger.Warn("not everything has moved to other nodes", "instances", instancesLeft, "runners", runnersLeft)
	}

	a.endSessions(errLeaving)

	flushing, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	a.appLogs.Flush(flushing)

	finishing, cancel := context.WithTimeout(ctx, callsTimeout)
	defer cancel()
	cancelHardStop := context.AfterFunc(finishing, a.server.Stop)
	defer cancelHardStop()
	a.server.GracefulStop()
}

// renewLeases asks the leader, which may be this node, to renew the leases of jobs.
func (a *Agent) renewLeases(ctx context.Context, renewals []*nodepb.Renewal) ([]bool, error) {
	var granted []bool
	askLeader := func(ctx context.Context, leader nodepb.NodeServiceClient) error {
		resp, err := leader.RenewLeases(ctx, &nodepb.RenewLeasesRequest{Renewals: renewals})
		granted = resp.GetGranted()
		return errs.FromStatus(err)
	}
	if a.cluster.Consensus.Leading() != nil {
		granted = a.jobs.Renew(ctx, renewals)
	} else if err := a.cluster.Consensus.TryLeader(ctx, askLeader); err != nil {
		return nil, fmt.Errorf("renew leases: %w", err)
	}
	if len(granted) != len(renewals) {
		return nil, errs.New(errs.Unavailable, "renew leases: the leader is not ready")
	}
	return granted, nil
}

func unlessCanceled(err error) error {
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}
