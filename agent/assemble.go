package agent

import (
	"context"
	"io"
	"slices"

	"google.golang.org/grpc"

	"waypoint/agent/edge/certs"
	"waypoint/agent/edge/zone/probe"
	"waypoint/agent/leader/jobs"
	"waypoint/agent/leader/notify/send"
	"waypoint/agent/leader/poll"
	"waypoint/agent/leader/rollout"
	"waypoint/agent/leader/volumes"
	"waypoint/agent/schedules"
	"waypoint/api/deploymentpb"
	"waypoint/api/nodepb"
	"waypoint/cluster/consensus"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/memlimit"
	"waypoint/protocol"
	rpcauth "waypoint/rpc/auth"
	"waypoint/rpc/call"
	rpccluster "waypoint/rpc/cluster"
	rpcconfig "waypoint/rpc/config"
	rpcdatabase "waypoint/rpc/database"
	rpcdeployment "waypoint/rpc/deployment"
	rpcentrypoint "waypoint/rpc/entrypoint"
	rpcexec "waypoint/rpc/exec"
	rpchostname "waypoint/rpc/hostname"
	rpcimage "waypoint/rpc/image"
	rpcjob "waypoint/rpc/job"
	rpclogs "waypoint/rpc/logs"
	rpcnode "waypoint/rpc/node"
	rpcnotify "waypoint/rpc/notify"
	rpcproject "waypoint/rpc/project"
	rpcrunner "waypoint/rpc/runner"
	rpcschedule "waypoint/rpc/schedule"
	"waypoint/rpc/serve"
	"waypoint/rpc/session/attach"
	"waypoint/rpc/session/exec"
	"waypoint/rpc/session/health"
	"waypoint/rpc/session/instance"
	"waypoint/rpc/session/runner"
	"waypoint/rpc/session/tunnel"
	rpcupload "waypoint/rpc/upload"
	rpcusage "waypoint/rpc/usage"
	rpcversion "waypoint/rpc/version"
	rpcvolume "waypoint/rpc/volume"
)

// service is one of the services that a node offers.
type service interface {
	Register(grpc.ServiceRegistrar)
}

// assemble makes everything that works on top of the cluster.
func (a *Agent) assemble(cfg Config, store *state.Store) error {
	c := a.cluster
	node := attach.Node{
		ID: c.Self.GetId(), BootID: c.Self.GetBootId(), Store: store, Applier: c.Consensus,
		Servers: c.Membership.Roster.Servers, OtherServers: a.otherServers,
		Now: c.Consensus.Clock.Now, Logger: a.logger.Named("session"),
	}
	a.node, a.lines = node, newCollector(cfg, c, store, a.logger.Named("logs"))
	checker := &health.Checker{Store: store}
	a.instances = instance.New(instance.Config{
		Node: node, Open: c.Secrets.Keyring.Open, MemberConfig: memberConfig(c.Secrets.Keyring.Open), Check: checker.Check, Collect: a.lines.Add,
		Probe: func(id string, refused func(string)) error { return a.tunnels.Probe(id, refused) },
		Drain: func(ctx context.Context, row *deploymentpb.Instance, stopping bool) {
			a.hostnames.DrainInstance(ctx, row, stopping)
		},
	})
	a.execs = exec.New(exec.Config{Node: node, Instances: a.instances})
	a.runners = runner.New(runner.Config{Node: node, RenewLeases: a.renewLeases, Open: c.Secrets.Keyring.Open, Seal: c.Secrets.Keyring.Seal})
	a.tunnels = tunnel.New(tunnel.Config{
		NodeID: c.Self.GetId(), Addr: c.Self.GetAddr(), Instances: a.instances,
		Ask: a.askNode, Dial: c.Peers.DialData, Logger: a.logger.Named("tunnel"),
	})
	checker.Connect, checker.Run = a.tunnels.Connect, exec.Commands{Sessions: a.execs}.Run
	var err error
	if a.edge, err = a.newEdge(store); err != nil {
		return err
	}
	if err := a.newZone(store); err != nil {
		return err
	}
	a.jobs = jobs.New(jobs.Config{Store: store, Sealer: c.Secrets.Keyring, Logger: a.logger.Named("jobs")})
	c.Consensus.WhileLeader("jobs", func(ctx context.Context, term *consensus.LeaderTerm) error { return a.jobs.Run(ctx, term) })
	orders := certs.New(certs.Config{Store: store, Sealer: c.Secrets.Keyring, Account: a.acmeAccount, Now: c.Consensus.Clock.Now, Logger: a.logger.Named("certs")})
	c.Consensus.WhileLeader("certificates", func(ctx context.Context, term *consensus.LeaderTerm) error { return orders.Run(ctx, term) })
	polls := poll.New(poll.Config{Store: store, Open: c.Secrets.Keyring.Open, Logger: a.logger.Named("git")})
	c.Consensus.WhileLeader("repositories", func(ctx context.Context, term *consensus.LeaderTerm) error { return polls.Run(ctx, term) })
	restarts := rollout.New(rollout.Config{Timing: cfg.Restarts, Store: store, Now: c.Consensus.Clock.Now, Logger: a.logger.Named("rollout")})
	c.Consensus.WhileLeader("rollout", func(ctx context.Context, term *consensus.LeaderTerm) error { return restarts.Run(ctx, term) })
	a.http.lock = a.newLock(cfg.HTTP, store)
	backups := volumes.Scheduler{Store: store, Now: c.Consensus.Clock.Now, Logger: a.logger.Named("volumes")}
	c.Consensus.WhileLeader("volumes", func(ctx context.Context, term *consensus.LeaderTerm) error { return backups.Run(ctx, term) })
	crons := schedules.Scheduler{Store: store, Now: c.Consensus.Clock.Now, Logger: a.logger.Named("schedules")}
	c.Consensus.WhileLeader("schedules", func(ctx context.Context, term *consensus.LeaderTerm) error { return crons.Run(ctx, term) })
	a.notifyWhileLeader(store, cfg.DataDir)
	a.archives = a.newArchiver(cfg.Archives, store)

	served := serve.Config{
		Store: store, ReadBarrier: c.Consensus.ReadBarrier, Peers: c.Peers,
		Credentials: c.GRPCCredentials(), NodeName: c.Self.GetName(),
		Ranges: protocol.Current(), Now: c.Consensus.Clock.Now, Logger: a.logger.Named("api"), UIKey: a.http.uiKey,
		TokenCalls: int(cfg.TokenCalls),
	}
	if a.audit != nil {
		served.Audit = a.audit.Add
	}
	if a.server, err = serve.New(served); err != nil {
		return err
	}
	for _, s := range a.services(cfg, store) {
		s.Register(a.server)
	}
	return a.server.Check()
}

// services is every service of a node. Each gets what it needs and no more.
func (a *Agent) services(cfg Config, store *state.Store) []service {
	c, m, peer := a.cluster.Consensus, a.cluster.Membership, a.cluster.Peers.Peer
	id, replicated := a.cluster.Self.GetId(), call.NewState(store, c)
	local := rpcnode.Local{Store: store, Callers: a.server, Instances: a.instances, Runners: a.runners, Archives: a.archives.Status,
		Authority: a.cluster.Authority.Status, Visited: a.edge.Visits.Recent, Logs: a.lines.Status, Vitals: func() *nodepb.Vitals { return a.vitals(cfg.DataDir) }}
	a.hostnames = rpchostname.New(rpchostname.Config{State: replicated, NodeID: id, Edge: a.edge,
		Sealer: a.cluster.Secrets.Keyring, Now: c.Clock.Now, Peer: peer, Logger: a.logger.Named("hostname")})
	a.images = rpcimage.New(rpcimage.Config{State: replicated, NodeID: id, Peer: peer, Logger: a.logger.Named("image")})
	return []service{
		rpcversion.New(rpcversion.Config{State: replicated, NodeID: id, Servers: m.Roster.Servers}),
		rpcauth.New(rpcauth.Config{State: replicated}),
		a.newSSO(replicated),
		rpcproject.New(rpcproject.Config{State: replicated, Sealer: a.cluster.Secrets.Keyring}),
		rpcconfig.New(rpcconfig.Config{State: replicated, Sealer: a.cluster.Secrets.Keyring}),
		rpcdeployment.New(rpcdeployment.Config{State: replicated,
			Servers: m.Roster.Servers, URL: a.edge.URL, Now: c.Clock.Now}),
		rpcdatabase.New(rpcdatabase.Config{State: replicated, Keyring: a.cluster.Secrets.Keyring, Servers: m.Roster.Servers, Lock: lockOf, Now: c.Clock.Now}),
		a.hostnames,
		a.images,
		rpcjob.New(rpcjob.Config{Sealer: a.cluster.Secrets.Keyring, State: replicated, NodeID: id, Outputs: a.runners,
			Peer: peer, Waiting: jobs.Waiting, Logger: a.logger.Named("job")}),
		rpcrunner.New(rpcrunner.Config{Keyring: a.cluster.Secrets.Keyring, State: replicated, Runners: a.runners}),
		rpcupload.New(rpcupload.Config{Folders: a.uploads, State: store, NodeID: id, Peer: peer, Logger: a.logger.Named("upload")}),
		rpcvolume.New(rpcvolume.Config{State: replicated, Keyring: a.cluster.Secrets.Keyring, Now: c.Clock.Now, NodeID: id, Peer: peer, Send: a.runners.Send}),
		rpcschedule.New(rpcschedule.Config{State: replicated, Now: c.Clock.Now}),
		rpcusage.New(rpcusage.Config{State: replicated, NodeID: id, Local: a.instances.Usage, Peer: peer}),
		rpcnotify.New(rpcnotify.Config{State: replicated, Sealer: a.cluster.Secrets.Keyring, ParseURL: send.Describe}),
		rpcentrypoint.New(a.instances, a.execs),
		rpclogs.New(rpclogs.Config{State: replicated, NodeID: id, Local: a.instances, Edge: a.edge, History: a.lines, Peer: peer,
			Logger: a.logger.Named("logs")}),
		rpcexec.New(rpcexec.Config{State: replicated, NodeID: id, Local: a.execs, Row: a.instances.Row, Peer: peer, Connect: a.tunnels.Connect, Now: c.Clock.Now}),
		rpccluster.New(rpccluster.Config{State: replicated, NodeID: id, Roster: m.Roster, Admission: m.Admission,
			Removal: m.Removal, Leadership: m.Leadership, Clock: consensus.ClockSteps{Consensus: c}, Status: local.Status, Peer: peer, Now: c.Clock.Now,
			Archive: func(w io.Writer) error { return a.writeArchive(w, store) }, TempFile: a.uploads.TempFile,
			RootKeys: a.cluster.Secrets.Keyring.IDs, FreeMemory: memlimit.Free, Logger: a.logger.Named("snapshot")}),
		rpcnode.New(rpcnode.Config{Consensus: c, Clock: c.Clock, Removal: m.Removal, Leadership: m.Leadership,
			Leases: a.jobs, Lock: a.http.lock.leases, Instances: a.instances, Sessions: a.execs, Tunnels: a.tunnels, Edge: a.edge, Requests: a.edge, Outputs: a.runners, Local: local,
			GossipKey: m.GossipKeys.Current, RootKeys: a.cluster.RootKeys.Answer, ProbeURL: probe.URL}),
	}
}

// askNode asks another node to connect an instance of it with this node.
func (a *Agent) askNode(ctx context.Context, nodeID string, req *nodepb.ConnectRequest) error {
	conn, err := a.cluster.Peers.Peer(nodeID)
	if err != nil {
		return err
	}
	_, err = nodepb.NewNodeServiceClient(conn).Connect(ctx, req)
	return errs.FromStatus(err)
}

// otherServers returns the addresses of the members that are not this node.
func (a *Agent) otherServers() []string {
	own := a.cluster.Self.GetAddr()
	return slices.DeleteFunc(slices.Clone(a.cluster.Membership.Roster.Servers()), func(addr string) bool { return addr == own })
}
