// Package agent is one server node: it reads the configuration, makes the parts
// and joins them up, runs them, and stops them in order. It is the only place
// that knows all of them. It must hold no logic of its own beyond that.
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
	"waypoint/agent/leader/jobs"
	"waypoint/api/nodepb"
	"waypoint/cluster"
	"waypoint/errs"
	"waypoint/fsm"
	"waypoint/fsm/state"
	"waypoint/internal/task"
	uploads "waypoint/internal/upload/store"
	rpchostname "waypoint/rpc/hostname"
	rpcimage "waypoint/rpc/image"
	"waypoint/rpc/serve"
	"waypoint/rpc/session/attach"
	"waypoint/rpc/session/exec"
	"waypoint/rpc/session/instance"
	"waypoint/rpc/session/runner"
	"waypoint/rpc/session/tunnel"
	"waypoint/version"
)

// Agent is one node. Make it with New and run it once.
type Agent struct {
	logger    hclog.Logger
	userToken string
	nodeLogs
	cluster   *cluster.Cluster
	server    *serve.Server
	jobs      *jobs.Jobs
	instances *instance.Registry
	execs     *exec.Sessions
	runners   *runner.Registry
	tunnels   *tunnel.Tunnels
	edge      *edge.Edge
	hostnames *rpchostname.Service
	uploads   *uploads.Store
	images    *rpcimage.Service
	archives  *archiver.Archiver
	urls      urlPorts
	http      httpPort
	leaving   atomic.Bool
	node      attach.Node // what sessions know of this node

	endSessions context.CancelCauseFunc // ends what is attached to this node
}

// Info is what there is to know about a node that is ready.
type Info struct {
	NodeID        string
	Name          string
	Addr          string // advertised host:port
	URLAddr       string // of the URL service, host:port; "" if the node serves no URLs
	URLProblem    string // why it serves none although that is not off
	DNSAddr       string // at which the node answers for the cluster's domain, host:port; "" if it does not
	HTTPAddr      string // of health checks and metrics, host:port; "" if the node has no such port
	HTTPProblem   string // why it has none although it is not off
	ClusterID     string
	CAFingerprint string // "sha256:<hex>"
	UserToken     string // of the node that bootstrapped, in that process only
}

// joinLimit bounds joining a cluster.
const joinLimit = time.Minute

// New opens the node that lies in cfg.DataDir, after making a new cluster,
// restoring or joining one if cfg says so; ctx bounds that. Nothing is served before Run.
func New(ctx context.Context, cfg Config, logger hclog.Logger) (*Agent, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	a := &Agent{logger: logger, http: httpPort{uiKey: rand.Text()}}
	store := state.New()
	machine := fsm.New(store, logger.Named("fsm"))
	machine.MaxState = int64(cmp.Or(cfg.StateLimit, DefaultStateLimit)) << 20
	settings := cluster.Config{
		DataDir: cfg.DataDir, Name: cfg.Name, Profile: cfg.Profile, LogStore: cfg.LogStore,
		Snapshots:  cluster.Snapshots{SnapshotAfter: uint64(cfg.SnapshotAfter), SnapshotEvery: cfg.SnapshotEvery},
		ListenAddr: cfg.Addr, AdvertiseAddr: cfg.Advertise, Ports: cfg.ports(),
		GossipAddr: cfg.GossipAddr, GossipAdvertise: cfg.GossipAdvertise, RetryJoin: cfg.RetryJoin,
		Build: version.Build(), Logger: logger.Named("cluster"),
		Store: store, FSM: machine,
		BeforeLeave: a.beforeLeave, Fatal: cfg.Fatal,
	}
	if err := a.initialize(ctx, cfg, settings); err != nil {
		return nil, err
	}
	var err error
	if a.cluster, err = cluster.Open(ctx, settings); err != nil {
		return nil, err
	}
	if err = a.openPorts(ctx); err == nil {
		a.uploads, err = openUploads(cfg.DataDir, store, a.logger)
	}
	if err == nil {
		a.audit, err = cfg.Audit.open(cfg.DataDir, a.logger)
	}
	if err == nil {
		err = a.assemble(cfg, store)
	}
	if err == nil {
		err = a.newHTTP(cfg.HTTP, store)
	}
	if err != nil {
		return nil, errors.Join(err, a.closePorts(), a.cluster.Close())
	}
	return a, nil
}

// initialize fills an empty data directory. That is done once, and shows a user
// token once, so what would stop the node right after it is found out before.
func (a *Agent) initialize(ctx context.Context, cfg Config, settings cluster.Config) error {
	if cfg.Bootstrap || cfg.JoinToken != "" || cfg.Restore != "" {
		if err := cfg.checkFirstStart(ctx); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, joinLimit)
	defer cancel()
	switch {
	case cfg.Bootstrap:
		made, err := cluster.Bootstrap(ctx, settings)
		if err != nil {
			return err
		}
		a.userToken = made.UserToken
	case cfg.Restore != "":
		scratch := state.New()
		settings.Store, settings.FSM = scratch, fsm.New(scratch, a.logger.Named("fsm"))
		if err := cluster.Restore(ctx, settings, cfg.Restore, cfg.Keyring); err != nil {
			return err
		}
	case cfg.JoinToken != "":
		if err := cluster.Join(ctx, settings, cfg.JoinToken); err != nil {
			return err
		}
	}
	return nil
}

// Ready is closed when the node serves and has caught up.
func (a *Agent) Ready() <-chan struct{} { return a.cluster.Membership.Ready() }

// Info tells about the node. It is complete once the node is ready.
func (a *Agent) Info() Info {
	return Info{
		NodeID: a.cluster.Self.GetId(), Name: a.cluster.Self.GetName(), Addr: a.cluster.Self.GetAddr(),
		URLAddr: a.urls.addr(a.cluster.Self.GetAddr()), URLProblem: a.urls.problem, DNSAddr: a.cluster.Self.GetDnsAddr(),
		HTTPAddr: a.http.addr(a.cluster.Self.GetAddr()), HTTPProblem: a.http.problem,
		ClusterID: a.cluster.Identity.ClusterID, CAFingerprint: a.cluster.CAFingerprint(), UserToken: a.userToken,
	}
}

// ServiceInfo lists the services that the node offers, by full name.
func (a *Agent) ServiceInfo() map[string]grpc.ServiceInfo { return a.server.GetServiceInfo() }

// Run serves until ctx ends, then leaves well and returns nil; or it returns
// the error that ended the node.
func (a *Agent) Run(ctx context.Context) error {
	sessions, endSessions := context.WithCancelCause(context.WithoutCancel(ctx))
	defer endSessions(nil)
	a.endSessions = endSessions
	defer context.AfterFunc(ctx, func() { a.leaving.Store(true) })()
	audited, endAudit := context.WithCancel(context.WithoutCancel(ctx))
	defer endAudit()
	left := make(chan struct{}) // closed when the cluster part has ended
	group := task.NewGroup(context.WithoutCancel(ctx))
	group.Go("cluster", func(failed context.Context) error {
		defer close(left)
		running, stop := context.WithCancelCause(ctx)
		defer stop(nil)
		defer context.AfterFunc(failed, func() { stop(context.Cause(failed)) })()
		return unlessCanceled(a.cluster.Run(running))
	})
	group.Go("api", func(context.Context) error { return a.serve() })
	group.Go("http", func(context.Context) error { return a.http.serve() })
	group.Go("end of the api", func(ctx context.Context) error {
		<-left
		a.server.Stop()
		endAudit() // there are no more calls
		return errors.Join(a.edge.Close(), a.http.stop(context.WithoutCancel(ctx)))
	})
	if a.audit != nil {
		group.Go("audit log", func(context.Context) error { return a.audit.Run(audited) })
	}
	group.Go("log lines", func(context.Context) error { return a.lines.Run(audited) })
	group.Go("instances", func(context.Context) error { return unlessCanceled(a.instances.Run(sessions)) })
	group.Go("exec sessions", func(context.Context) error { return unlessCanceled(a.execs.Run(sessions)) })
	group.Go("tunnels", func(context.Context) error { return a.tunnels.Run(sessions, a.cluster.AcceptData) })
	group.Go("direct connections", func(context.Context) error { a.tunnels.RunDirect(sessions); return nil })
	group.Go("urls", func(context.Context) error { return a.serveURLs(sessions) })
	group.Go("zone", func(context.Context) error { return a.serveZone(sessions) })
	group.Go("uploads", func(context.Context) error { return a.uploads.Run(sessions) })
	group.Go("archives", func(context.Context) error { return a.archives.Run(sessions) })
	group.Go("databases", func(context.Context) error { return a.maintainDatabases(sessions) })
	group.Go("schedules", func(context.Context) error { return a.runSchedules(sessions) })
	group.Go("images", func(context.Context) error { return a.images.Run(sessions) })
	group.Go("runners", func(context.Context) error { return unlessCanceled(a.runners.Run(sessions)) })
	group.Go("streams of users", func(context.Context) error { return unlessCanceled(a.node.WhileDrained(sessions, a.server.MoveUsers)) })
	group.Go("sessions", func(context.Context) error {
		<-left
		endSessions(errLeaving)
		return nil
	})
	return group.Wait()
}

// serve answers calls until the server is stopped, or the cluster part has
// ended and closed its listener; why it did is for that part to say.
func (a *Agent) serve() error {
	err := a.server.Serve(a.cluster.GRPCListener())
	if errors.Is(err, grpc.ErrServerStopped) || errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

var errLeaving = errs.New(errs.Unavailable, "this node is leaving: use another one")

const (
	drainShare  = 2 // of the time to leave, half is for sessions to move
	callsBound  = 3 * time.Second
	flushBound  = time.Second
	drainMostly = 8 * time.Second
)

// beforeLeave is the part of leaving that concerns clients, in this order:
// sessions are asked to move while the node still serves them, and requests for
// URLs finish; then what is left is cut; then calls in flight finish while Raft
// still runs.
func (a *Agent) beforeLeave(ctx context.Context) {
	limit := drainMostly
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/drainShare)
	}
	moving, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var instances, runners int
	_ = task.Run(moving, // none fails
		func(ctx context.Context) error { instances = a.instances.Drain(ctx); return nil },
		func(ctx context.Context) error { runners = a.runners.Drain(ctx); return nil },
		func(ctx context.Context) error { a.edge.Shutdown(ctx); return nil },
	)
	if instances+runners > 0 {
		a.logger.Warn("not everything has moved to other nodes", "instances", instances, "runners", runners)
	}
	a.endSessions(errLeaving)
	flushing, cancel := context.WithTimeout(ctx, flushBound)
	defer cancel()
	a.lines.Flush(flushing) // while the other nodes can still be reached
	finishing, cancel := context.WithTimeout(ctx, callsBound)
	defer cancel()
	defer context.AfterFunc(finishing, a.server.Stop)()
	a.server.GracefulStop()
}

// renewLeases asks the leader, which may be this node.
func (a *Agent) renewLeases(ctx context.Context, renewals []*nodepb.Renewal) ([]bool, error) {
	var granted []bool
	if a.cluster.Consensus.Leading() != nil {
		granted = a.jobs.Renew(ctx, renewals)
	} else if err := a.cluster.Consensus.TryLeader(ctx, func(ctx context.Context, leader nodepb.NodeServiceClient) error {
		resp, err := leader.RenewLeases(ctx, &nodepb.RenewLeasesRequest{Renewals: renewals})
		granted = resp.GetGranted()
		return errs.FromStatus(err)
	}); err != nil {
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
