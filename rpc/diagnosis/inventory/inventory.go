// Package inventory describes a cluster by its machines: what each machine is for, and what runs or is stored on it.
// The description is plain data, so that decisions about it are pure functions.
//
// It must not know who asks, nor what is concluded from the description.
package inventory

import (
	"slices"
	"strings"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/api/copiespb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/fsm/state"
	"waypoint/internal/mobility"
	"waypoint/internal/placement"
)

// FactsLifetime is how long the report of a machine service counts as current. The service reports every few minutes.
const FactsLifetime = 10 * time.Minute

// Cluster is a cluster at one moment. Its apps, databases and volumes name their machines by Machine.Name. They can
// also name a host that is not among Machines, such as the laptop on which somebody has run "waypoint up".
type Cluster struct {
	Now      time.Time
	Machines []*Machine // sorted by name
	// SwarmManagers is how many managers the swarm has on record, including those that are down.
	SwarmManagers int
	// Domain is the domain of the apps' URLs. It is empty if no app has a URL, or if the domain is not in DNS.
	Domain    string
	Apps      []App
	Databases []Database
	Volumes   []Volume
	// UsesCopies is true if there is a volume with copies, or if new volumes get copies.
	UsesCopies bool
	// OneMachine is true if the cluster is a single registered machine. State is the backup of the cluster's state.
	OneMachine bool
	State      Backup
	// Unheard is true if no target gets the cluster's events, and Unpatched if nobody has decided about a window for updates.
	Unheard, Unpatched bool
	// Disposable has the forks and previews, as "project/workspace". Nothing in them needs to survive its machine.
	Disposable map[string]bool
	// Memory has the bytes that instances use, by their IDs. Gather leaves it empty, because the state lacks it.
	Memory map[string]uint64
}

// MachineOf returns the machine with a host name, or nil. Docker reports the name with its domain if the machine is set
// up that way.
func (c *Cluster) MachineOf(host string) *Machine {
	short, _, _ := strings.Cut(host, ".")
	for _, name := range []string{host, short} {
		for _, m := range c.Machines {
			if strings.EqualFold(m.Name, name) {
				return m
			}
		}
	}
	return nil
}

// NameOf returns the name of a host's machine, or the host itself if it is none of the cluster's machines.
func (c *Cluster) NameOf(host string) string {
	if m := c.MachineOf(host); m != nil {
		return m.Name
	}
	return host
}

// StoreProblem says why a machine cannot keep volumes with copies, or soon no more. It is "" if nothing is wrong.
func (c *Cluster) StoreProblem(m *Machine) string {
	store := m.Row.GetFacts().GetStore()
	switch {
	case !c.UsesCopies:
		return ""
	case store.GetUnsupported() != "":
		return "it cannot keep volumes with copies: " + store.GetUnsupported()
	case state.StoreProblem(store) != "":
		return "its volume storage " + state.StoreProblem(store)
	}
	return ""
}

// Machine is a registered machine, or a machine that only its server or its runner makes known.
type Machine struct {
	Name   string
	Row    *machinepb.Machine // nil if the machine is not registered
	Server *Server            // nil if the machine has none
	Runner *Runner            // nil if none is known
	Labels map[string]string
	// DrainObstacle says why an impaired machine is not drained automatically. It may be empty.
	DrainObstacle string
	// RebuildAt is from when other machines get copies and members in the place of this one's, unless RebuildObstacle
	// names the work that holds that up. It is zero if nothing of the machine awaits that.
	RebuildAt       time.Time
	RebuildObstacle string
}

// Server is the server of a machine.
type Server struct {
	ID          string
	Name        string
	Release     string
	Addr        string // host:port
	PublicAddrs []string
	JoinedAt    time.Time
	Responds    bool
	Health      *clusterpb.Health // nil if the server that was asked has a release before 0.7
	Voter       bool
	StandsBy    bool // it gets no vote until there is a third server
	PassesVote  bool // a drain leaves another server as the only voter
	Leader      bool
	Drained     bool
	ServesURLs  bool
	ServesDNS   bool
	UpdatesDNS  bool // it has a DNS provider
}

// Runner is the runner of a machine.
type Runner struct {
	Host      string
	Release   string
	Connected bool
	ChangedAt time.Time // when it has last connected or lost its connection
	SwarmRole runnerpb.SwarmRole
	Services  *runnerpb.ServiceReport // nil if the runner does not say
}

// LostAt returns when the servers lost contact with a machine that is not up, or the zero time if that is not known.
func (m *Machine) LostAt() time.Time {
	if m.Runner != nil {
		return m.Runner.ChangedAt
	}
	return timeOf(m.Row.GetDownSince())
}

// Up reports whether the machine is connected, unless the leader has marked it as down. The leader notices a power
// loss long before the connections end, and takeovers go by its mark.
func (m *Machine) Up() bool { return m.Connected() && state.StatusOf(m.Row).Reachable }

// Impaired reports whether the leader has found that a part of the machine fails.
func (m *Machine) Impaired() bool { return state.StatusOf(m.Row).Impaired }

// Connected reports whether the machine's server responds or its runner is connected.
func (m *Machine) Connected() bool { return m.ServerResponds() || m.RunnerConnected() }

// ServerResponds reports whether the machine has a server that responds.
func (m *Machine) ServerResponds() bool { return m.Server != nil && m.Server.Responds }

// RunnerConnected reports whether the machine has a runner that is connected.
func (m *Machine) RunnerConnected() bool { return m.Runner != nil && m.Runner.Connected }

// SwarmRole returns the role that the machine's runner has last reported.
func (m *Machine) SwarmRole() runnerpb.SwarmRole {
	if m.Runner == nil {
		return runnerpb.SwarmRole_SWARM_ROLE_UNSPECIFIED
	}
	return m.Runner.SwarmRole
}

// Matches reports whether the machine satisfies the placement of an app.
func (m *Machine) Matches(rules []string) bool {
	isWorker := m.SwarmRole() == runnerpb.SwarmRole_SWARM_ROLE_WORKER
	return placement.Machine{Name: m.Name, Worker: isWorker, Labels: m.Labels}.Matches(rules)
}

// Drained reports whether the machine is drained or being drained, so that it may go off at any moment.
func (m *Machine) Drained() bool {
	drain := m.Row.GetDrain()
	return drain != nil && drain.GetPhase() != machinepb.Drain_PHASE_RESUMING
}

// App is an app in a workspace, as its serving deployment runs it. Apps on other platforms, such as Kubernetes, do
// not depend on the machines and are left out.
type App struct {
	Ref        *apppb.Ref
	Deployment string // the ID of the serving deployment
	Platform   mobility.Platform
	Replicas   int // how many instances the app should have
	// Placement has the rules that a machine must match to run the app.
	Placement []string
	// Home is the only machine that can run the app now. It is empty for the platform Swarm, and if it is not known.
	Home string
	// Obstacle says why no other machine would take over the volumes of an app on the platform OnCopies. Stuck is true
	// if not even a drain would move them.
	Obstacle string
	Stuck    bool
	// Standbys are the machines with a current copy of each volume of an app on the platform OnCopies.
	Standbys []string
	// TiedBy is the plain volume or the directory that keeps an app with volumes with copies on the platform Pinned.
	TiedBy string
	// IsRedis is true if the app runs Redis or Valkey.
	IsRedis bool
	// Untracked is true if the instances do not say on which machines they are, such as without the entrypoint.
	Untracked bool
	// ServersFixedAt is the time of the deployment, if its entrypoint is too old to read the machine's list of servers.
	ServersFixedAt time.Time
	// Instances are the connected instances on known hosts, also those of deployments that do not serve.
	Instances []Instance
	// Former are the instances of the serving deployment that have ended or lost their connection, until they are pruned.
	Former []FormerInstance
}

// ServesOn reports whether an instance of the app serves on a machine.
func (a App) ServesOn(machine string) bool {
	return slices.ContainsFunc(a.Instances, func(i Instance) bool { return i.Serves && i.Machine == machine })
}

// Instance is a connected instance of an app.
type Instance struct {
	ID      string
	Machine string
	Serves  bool // it is ready, and belongs to the serving deployment
	Fails   bool // it is unready or restarting, and belongs to the serving deployment
}

// FormerInstance is an instance that is no longer connected.
type FormerInstance struct {
	Machine string
	Until   time.Time
	Crashed bool // it has exited without being asked to
}

// Database is a database with its members.
type Database struct {
	ID      string
	Ref     *apppb.Ref
	Members []Member
	// NeedsReplica is true if the primary accepts writes only while it has a replica.
	NeedsReplica bool
	// Asynchronous is true if the primary confirms writes before a replica has them.
	Asynchronous bool
	Backup       Backup
}

// Member is a member of a database.
type Member struct {
	Machine   string
	Role      string // for display; empty if the member does not serve
	Connected bool
	Primary   bool
	Standby   bool // it can take over from the primary
	// ReplacedAt is when the present primary has taken over from this member. It is zero if that is not known.
	ReplacedAt time.Time
}

// Serves reports whether the member is the primary or a working replica.
func (m Member) Serves() bool { return m.Role != "" }

// HasPrimary reports whether a member is the primary.
func (d Database) HasPrimary() bool {
	return slices.ContainsFunc(d.Members, func(m Member) bool { return m.Primary })
}

// Volume is a volume that exists on its machine.
type Volume struct {
	Ref     *apppb.Ref // with the name of the volume in place of that of an app
	Machine string     // of a volume with copies: its writer
	Backup  Backup
	Copies  *copiespb.Volume // nil for a plain volume
	// Obstacle says why no copy would take over from the writer.
	Obstacle string
	// Troubles are those of the copies, and Warning is what the status of an app says about the volume. Both are only
	// gathered while a machine with a copy is not up.
	Troubles []state.Trouble
	Warning  string
}

// Backup describes the backups of a database or a volume.
type Backup struct {
	At      time.Time // of the newest backup; zero if there is none
	Bucket  string    // "s3://acme/shop"; empty if the backups are on the cluster's machines
	Keepers []string  // the machines that have the newest backup of a volume
	Problem string    // why the backups need attention
	LeftOut bool      // the cluster's bucket is not meant to have the data
}

// Title names an app, a database or a volume, as in "app shop/web" or "volume shop/data in workspace staging".
func Title(kind string, ref *apppb.Ref) string {
	text := kind + " " + ref.GetProject() + "/" + ref.GetApp()
	if ref.GetWorkspace() != "default" {
		text += " in workspace " + ref.GetWorkspace()
	}
	return text
}
