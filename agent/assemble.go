package agent

import (
	"context"
	"io"
	"path/filepath"
	"slices"

	"google.golang.org/grpc"

	"waypoint/agent/edge/certs"
	"waypoint/agent/edge/zone/probe"
	"waypoint/agent/leader"
	"waypoint/agent/leader/backups"
	"waypoint/agent/leader/copies"
	"waypoint/agent/leader/jobs"
	"waypoint/agent/leader/layers"
	"waypoint/agent/leader/notify"
	"waypoint/agent/leader/notify/send"
	"waypoint/agent/leader/outdated"
	"waypoint/agent/leader/poll"
	"waypoint/agent/leader/previews"
	"waypoint/agent/leader/rollout"
	"waypoint/agent/schedules"
	"waypoint/api/deploymentpb"
	"waypoint/api/journalpb"
	"waypoint/api/linkpb"
	"waypoint/api/nodepb"
	"waypoint/cluster/consensus"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/clock"
	"waypoint/internal/link"
	"waypoint/internal/memlimit"
	"waypoint/protocol"
	rpcauth "waypoint/rpc/auth"
	rpcbackup "waypoint/rpc/backup"
	rpcbucket "waypoint/rpc/bucket"
	"waypoint/rpc/call"
	"waypoint/rpc/catalog"
	rpccluster "waypoint/rpc/cluster"
	rpcconfig "waypoint/rpc/config"
	rpccopies "waypoint/rpc/copies"
	rpcdatabase "waypoint/rpc/database"
	rpcdeployment "waypoint/rpc/deployment"
	rpcentrypoint "waypoint/rpc/entrypoint"
	rpcexec "waypoint/rpc/exec"
	rpchistory "waypoint/rpc/history"
	rpchostname "waypoint/rpc/hostname"
	rpcimage "waypoint/rpc/image"
	rpcjob "waypoint/rpc/job"
	rpcjournal "waypoint/rpc/journal"
	rpclogs "waypoint/rpc/logs"
	rpcmachine "waypoint/rpc/machine"
	rpcnode "waypoint/rpc/node"
	rpcnotify "waypoint/rpc/notify"
	rpcoutdated "waypoint/rpc/outdated"
	rpcport "waypoint/rpc/port"
	rpcpreview "waypoint/rpc/preview"
	rpcproject "waypoint/rpc/project"
	rpcrecipe "waypoint/rpc/recipe"
	rpcrunner "waypoint/rpc/runner"
	rpcsavedimage "waypoint/rpc/savedimage"
	rpcschedule "waypoint/rpc/schedule"
	"waypoint/rpc/serve"
	"waypoint/rpc/session/attach"
	"waypoint/rpc/session/exec"
	"waypoint/rpc/session/health"
	"waypoint/rpc/session/instance"
	"waypoint/rpc/session/runner"
	"waypoint/rpc/session/tunnel"
	rpctrash "waypoint/rpc/trash"
	"waypoint/rpc/update"
	rpcupload "waypoint/rpc/upload"
	rpcusage "waypoint/rpc/usage"
	rpcversion "waypoint/rpc/version"
	rpcvolume "waypoint/rpc/volume"
	rpcworkspace "waypoint/rpc/workspace"
)

// service is one of the services that a node offers.
type service interface {
	Register(grpc.ServiceRegistrar)
}

// assemble makes everything that works on top of the cluster.
func (a *Agent) assemble(cfg Config, store *state.Store) (err error) {
	c := a.cluster
	a.bucket = newBucketAccess(a)
	a.appLogs = newCollector(cfg, c, store, a.logger.Named("logs"))
	a.lookAfterSleep(store)
	a.newSessions(store)
	a.usageFile = filepath.Join(cfg.DataDir, "usage")
	if err := a.instances.Usage.Load(a.usageFile); err != nil {
		a.logger.Warn("the charts begin anew, because their figures cannot be read", "error", err)
	}
	if a.edge, err = a.newEdge(store); err != nil {
		return err
	}
	a.appPorts = a.newAppPorts()
	if err := a.newZone(store); err != nil {
		return err
	}
	a.newDNSProvider(cfg.DNSProvider, store)
	a.allVitals = a.newVitalsCache(cfg.DataDir)
	a.restarts = &notify.RestartCounter{Store: store, Now: c.Consensus.Clock.Now}
	a.newLeaderTasks(cfg, store)
	a.archives = a.newArchiver(cfg.Archives, store)
	a.probation = a.newProbation(store)

	serverConfig := serve.Config{
		Store:       store,
		ReadBarrier: c.Consensus.ReadBarrier,
		Peers:       c.Peers,
		Credentials: c.GRPCCredentials(),
		NodeName:    c.Self.GetName(),
		Ranges:      protocol.Current(),
		Now:         c.Consensus.Clock.Now,
		Latest:      c.Consensus.Clock.Latest,
		Logger:      a.logger.Named("api"),
		UIKey:       a.http.uiKey,
		TokenCalls:  int(cfg.TokenCalls),
	}
	if a.audit != nil {
		serverConfig.Audit = a.audit.Add
	}
	if a.server, err = serve.New(serverConfig); err != nil {
		return err
	}
	for _, s := range a.services(cfg, store) {
		s.Register(a.server)
	}
	return a.server.Check()
}

// newSessions makes the parts that serve the instances and runners that attach to this node.
func (a *Agent) newSessions(store *state.Store) {
	c := a.cluster
	keyring := c.Secrets.Keyring
	a.node = attach.Node{
		ID:           c.Self.GetId(),
		Addr:         c.Self.GetAddr(),
		BootID:       c.Self.GetBootId(),
		Store:        store,
		Applier:      c.Consensus,
		Servers:      c.Membership.Roster.Servers,
		OtherServers: a.otherServers,
		CutOff:       c.Membership.Health.CutOff,
		Now:          c.Consensus.Clock.Now,
		Logger:       a.logger.Named("session"),
	}
	checker := &health.Checker{Store: store}
	a.instances = instance.New(instance.Config{
		Node:         a.node,
		Open:         keyring.Open,
		MemberConfig: memberConfig(keyring.Open, a.bucket.Grant),
		Check:        checker.Check,
		Collect:      a.appLogs.Add,
		Quorum:       instance.Quorum{CaughtUp: c.Consensus.Clock.WhenSynced(), Lost: a.activity.QuorumLost},
		// These are closures because a.allVitals, a.tunnels and a.hostnames do not exist yet.
		Vitals: func() map[string]*nodepb.StatusResponse { return a.allVitals.Latest() },
		Probe:  func(id string, refused func(string)) error { return a.tunnels.Probe(id, refused) },
		Drain: func(ctx context.Context, row *deploymentpb.Instance, stopping bool) {
			a.hostnames.DrainInstance(ctx, row, stopping)
		},
	})
	a.execs = exec.New(exec.Config{Node: a.node, Instances: a.instances})
	a.runners = runner.New(runner.Config{
		Node:        a.node,
		RenewLeases: a.renewLeases,
		Open:        keyring.Open,
		Seal:        keyring.Seal,
	})
	a.tunnels = tunnel.New(tunnel.Config{
		NodeID:    c.Self.GetId(),
		Addr:      c.Self.GetAddr(),
		Instances: a.instances,
		Ask:       a.askToConnect,
		Dial:      c.Peers.DialData,
		Witness:   a.witnessOf,
		Logger:    a.logger.Named("tunnel"),
	})
	checker.Connect = a.tunnels.Connect
	checker.Run = exec.Commands{Sessions: a.execs}.Run
}

// newLeaderTasks makes the tasks that this node runs while it leads.
func (a *Agent) newLeaderTasks(cfg Config, store *state.Store) {
	keyring := a.cluster.Secrets.Keyring
	now := a.cluster.Consensus.Clock.Now

	a.jobs = jobs.New(jobs.Config{Store: store, Sealer: keyring, Logger: a.logger.Named("jobs")})
	a.whileLeader("jobs", a.jobs.Run)

	certificates := certs.New(certs.Config{
		Store:    store,
		Sealer:   keyring,
		Account:  a.acmeAccount,
		Provider: a.dnsProvider,
		Now:      clock.Now,
		Logger:   a.logger.Named("certs"),
	})
	a.unlessReplaced("certificates", certificates.Run)

	polls := poll.New(poll.Config{Store: store, Open: keyring.Open, Logger: a.logger.Named("git")})
	a.unlessReplaced("repositories", polls.Run)

	previewTasks := previews.Tasks{Store: store, Open: keyring.Open, Now: now, Logger: a.logger.Named("previews")}
	a.unlessReplaced("pull requests", previewTasks.Compare)
	a.unlessReplaced("previews", previewTasks.Advance)

	restarts := rollout.New(rollout.Config{
		Timing: cfg.Restarts,
		Store:  store,
		Now:    now,
		Logger: a.logger.Named("rollout"),
	})
	a.whileLeader("rollout", restarts.Run)

	a.lock = a.newLock(cfg.HTTP, store)

	backupScheduler := backups.Scheduler{Store: store, Now: now, Logger: a.logger.Named("volumes")}
	a.afterRestore("volumes", backupScheduler.Run)
	a.unlessReplaced("images", outdated.Scheduler{Store: store, Now: now, Logger: a.logger.Named("images")}.Run)

	pruner := layers.Pruner{Store: store, Client: a.bucket.Client, Logger: a.logger.Named("layers")}
	a.whileLeader("layers", pruner.Run)

	a.judgeMachines(store)
	handovers := leader.Loop{Store: store, Now: now, Logger: a.logger.Named("copies")}
	a.whileLeader("copies", func(ctx context.Context, term leader.Term) error { return handovers.Run(ctx, term, copies.Plan) })

	a.lookForReleases(leader.Loop{Store: store, Now: now, Logger: a.logger.Named("releases")})
	a.lookAfterBucket(store)
	a.keepJournals(store)

	scheduler := schedules.Scheduler{Store: store, Now: now, Logger: a.logger.Named("schedules")}
	a.unlessReplaced("schedules", scheduler.Run)

	a.afterRestore("notifications", a.newNotifier(store).Run)
}

// whileLeader registers a task that runs in each term in which this node leads.
func (a *Agent) whileLeader(name string, run func(context.Context, leader.Term) error) {
	a.cluster.Consensus.WhileLeader(name, func(ctx context.Context, term *consensus.LeaderTerm) error {
		return run(ctx, term)
	})
}

// services returns every service of a node. Each service gets what it needs and no more.
func (a *Agent) services(cfg Config, store *state.Store) []service {
	replicated := call.NewState(store, a.cluster.Consensus)
	return slices.Concat(
		a.stateServices(replicated, store),
		a.forwardingServices(replicated, store),
		a.clusterServices(replicated, store, cfg),
	)
}

// stateServices returns the services that answer from the replicated state and from this node alone. The
// exception is the usage of instances, which is here because the check of machines needs it.
func (a *Agent) stateServices(replicated *call.State, store *state.Store) []service {
	keyring := a.cluster.Secrets.Keyring
	servers := a.cluster.Membership.Roster.Servers
	now := a.cluster.Consensus.Clock.Now
	usage := rpcusage.New(rpcusage.Config{
		State:  replicated,
		NodeID: a.cluster.Self.GetId(),
		Local:  a.instances.Usage,
		Peer:   a.cluster.Peers.Peer,
	})
	// This one only looks into containers, because the whole service needs that of the machines in turn.
	finder := rpcdeployment.New(rpcdeployment.Config{State: replicated, Look: a.askToLook})
	machines := rpcmachine.New(rpcmachine.Config{
		State:   replicated,
		Roster:  a.cluster.Membership.Roster,
		Keyring: keyring,
		Usage:   usage.List,
		Servers: servers,
		Link:    func(t link.Target) (linkpb.LinkServiceClient, error) { return a.links.Client(t) },
		Now:     now,

		FindEphemeralData: finder.FindEphemeralData,
	})
	a.patchMachines(store, machines, finder)
	a.silentMachines = func() []string { return machines.Silent(store.Read()) }
	return []service{
		rpcversion.New(rpcversion.Config{
			State:       replicated,
			NodeID:      a.cluster.Self.GetId(),
			Servers:     servers,
			HearsLeader: a.cluster.Consensus.HearsLeader,
			IsCutOff:    a.cluster.Membership.Health.IsCutOff,
		}),
		rpcauth.New(rpcauth.Config{State: replicated, URLs: a.uiURLs}),
		a.newSSO(replicated),
		a.newPasskeys(replicated),
		rpcproject.New(rpcproject.Config{State: replicated, Sealer: keyring}),
		rpcrecipe.New(rpcrecipe.Config{State: replicated, Keyring: keyring}),
		catalog.New(catalog.Config{State: replicated}),
		rpcoutdated.New(rpcoutdated.Config{State: replicated}),
		rpcworkspace.New(rpcworkspace.Config{State: replicated, Keyring: keyring, Grant: a.bucket.Grant}),
		rpcconfig.New(rpcconfig.Config{State: replicated, Sealer: keyring}),
		rpcdeployment.New(rpcdeployment.Config{
			State:         replicated,
			Servers:       servers,
			URL:           a.edge.ShownURL,
			Now:           now,
			Members:       a.cluster.Membership.Roster.Members,
			Vitals:        a.allVitals.Latest,
			Restarts:      a.restarts.Latest,
			CheckMachines: machines.Summary,
			Look:          a.askToLook,
		}),
		rpcdatabase.New(rpcdatabase.Config{
			State:   replicated,
			Keyring: keyring,
			Servers: servers,
			Lock:    lockOf,
			Now:     now,
		}),
		rpcrunner.New(rpcrunner.Config{Keyring: keyring, State: replicated, Runners: a.runners}),
		rpcschedule.New(rpcschedule.Config{State: replicated, Now: now}),
		rpcbucket.New(rpcbucket.Config{State: replicated, Access: a.bucket}),
		rpctrash.New(rpctrash.Config{State: replicated, Client: a.bucket.Client, Check: a.bucket.Check, Now: now}),
		rpcsavedimage.New(rpcsavedimage.Config{State: replicated, Client: a.bucket.Client}),
		rpcport.New(rpcport.Config{State: replicated}),
		rpcpreview.New(rpcpreview.Config{State: replicated, URL: a.edge.ShownURL, Now: now, Restarts: a.restarts.Latest}),
		rpcnotify.New(rpcnotify.Config{State: replicated, Sealer: keyring, ParseURL: send.Describe}),
		rpccopies.New(rpccopies.Config{State: replicated, FindEphemeralData: finder.FindEphemeralData}),
		usage,
		machines,
		rpcentrypoint.New(a.instances, a.execs),
	}
}

// forwardingServices returns the services that also call other nodes, because sessions, logs and files
// are not replicated. It sets a.hostnames and a.images.
func (a *Agent) forwardingServices(replicated *call.State, store *state.Store) []service {
	nodeID := a.cluster.Self.GetId()
	peer := a.cluster.Peers.Peer
	keyring := a.cluster.Secrets.Keyring
	now := a.cluster.Consensus.Clock.Now
	a.hostnames = rpchostname.New(rpchostname.Config{
		State:  replicated,
		NodeID: nodeID,
		Edge:   a.edge,
		Sealer: keyring,
		Now:    now,
		Peer:   peer,
		Logger: a.logger.Named("hostname"),
	})
	a.images = rpcimage.New(rpcimage.Config{
		State:  replicated,
		NodeID: nodeID,
		Peer:   peer,
		Logger: a.logger.Named("image"),
	})
	journals := rpcjournal.New(rpcjournal.Config{State: replicated, Client: a.bucket.Client})
	return []service{
		a.hostnames,
		a.images,
		newCheckpointService(a, replicated),
		update.New(update.Config{State: replicated}),
		rpcjob.New(rpcjob.Config{
			Sealer:  keyring,
			State:   replicated,
			NodeID:  nodeID,
			Outputs: a.runners,
			Peer:    peer,
			Waiting: jobs.Waiting,
			Logger:  a.logger.Named("job"),
		}),
		rpcupload.New(rpcupload.Config{
			Folders: a.uploads,
			State:   store,
			NodeID:  nodeID,
			Peer:    peer,
			Logger:  a.logger.Named("upload"),
		}),
		rpcbackup.New(rpcbackup.Config{
			State: replicated, Check: a.bucket.Check, Unchecked: a.bucket.Checker.Unchecked, Journals: a.journalProgress, Now: now,
		}),
		journals,
		rpchistory.New(rpchistory.Config{
			State: replicated, Search: journals.Search, LastVersion: journals.LastVersion, Now: now, Open: keyring.Open,
		}),
		rpcvolume.New(rpcvolume.Config{
			State:   replicated,
			Keyring: keyring,
			Now:     now,
			NodeID:  nodeID,
			Peer:    peer,
			Send:    a.runners.Send,
			Grant:   a.bucket.Grant,
		}),
		rpclogs.New(rpclogs.Config{
			State:   replicated,
			NodeID:  nodeID,
			Local:   a.instances,
			Edge:    a.edge,
			History: a.appLogs,
			Peer:    peer,
			Logger:  a.logger.Named("logs"),
		}),
		rpcexec.New(rpcexec.Config{
			State:   replicated,
			NodeID:  nodeID,
			Local:   a.execs,
			Row:     a.instances.Row,
			Peer:    peer,
			Connect: a.tunnels.Connect,
			Hold:    a.activity.Hold,
			Now:     now,
		}),
	}
}

// clusterServices returns the service for operators of the cluster, and the service that nodes offer each other.
// It also registers the task of the leader that needs the first.
func (a *Agent) clusterServices(replicated *call.State, store *state.Store, cfg Config) []service {
	c := a.cluster
	local := rpcnode.Local{
		Store:     store,
		Callers:   a.server,
		Instances: a.instances,
		Runners:   a.runners,
		Archives:  a.archives.Status,
		DNS:       a.dnsProvider.Status,
		Authority: c.Authority.Status,
		Visited:   a.edge.Visits.Recent,
		UnusedFor: a.activity.UnusedFor,
		Look:      a.runners.Look,
		OnQueue:   a.edge.JoinLimit,
		Logs:      a.appLogs.Status,
		Vitals:    func() *nodepb.Vitals { return a.vitals(cfg.DataDir) },
	}
	servers := rpccluster.New(rpccluster.Config{
		State:      replicated,
		NodeID:     c.Self.GetId(),
		Roster:     c.Membership.Roster,
		Admission:  c.Membership.Admission,
		Removal:    c.Membership.Removal,
		Leadership: c.Membership.Leadership,
		Clock:      c.Consensus,
		Probation:  a.probation,
		Status:     local.Status,
		Peer:       c.Peers.Peer,
		Now:        c.Consensus.Clock.Now,
		Archive:    func(w io.Writer) error { return a.writeArchive(w, store) },
		TempFile:   a.uploads.TempFile,
		RootKeys:   c.Secrets.Keyring.IDs,
		FreeMemory: memlimit.Free,
		Logger:     a.logger.Named("snapshot"),
	})
	a.lookAfterMachines(store, servers)
	return []service{
		servers,
		a.newDebugService(servers, local, cfg.RecentLog),
		rpcnode.New(rpcnode.Config{
			Consensus:       c.Consensus,
			Clock:           c.Consensus.Clock,
			Removal:         c.Membership.Removal,
			Leadership:      c.Membership.Leadership,
			Leases:          a.jobs,
			Lock:            a.lock.leases,
			Instances:       a.instances,
			Sessions:        a.execs,
			Tunnels:         a.tunnels,
			Edge:            a.edge,
			Requests:        a.edge,
			Outputs:         a.runners,
			Local:           local,
			Health:          c.Membership.Health.Answer,
			GossipKey:       c.Membership.GossipKeys.Current,
			RootKeys:        c.RootKeys.Answer,
			ProbeURL:        probe.URL,
			Confirm:         a.askWriter,
			JournalProgress: func() []*journalpb.Progress { return a.journals.Progress() },
			JournalAction:   a.runJournalAction,
		}),
	}
}

// askToConnect asks the home node of an instance to make the instance open a tunnel to this node.
func (a *Agent) askToConnect(ctx context.Context, nodeID string, req *nodepb.ConnectRequest) error {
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
	servers := slices.Clone(a.cluster.Membership.Roster.Servers())
	return slices.DeleteFunc(servers, func(addr string) bool { return addr == own })
}
