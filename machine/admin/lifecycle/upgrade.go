package lifecycle

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"waypoint/api/clusterpb"
	"waypoint/api/databasepb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/errs"
	"waypoint/internal/release"
	"waypoint/protocol"
)

// Upgrade is the upgrade of one machine.
type Upgrade struct {
	Machine *machinepb.Machine
	// Server and Runner are as they were before the upgrade. They are nil if the machine has none.
	Server *clusterpb.Member
	Runner *runnerpb.Runner
	// From is the release that the machine runs.
	From string
	// Unfinished means that the machine runs the target already, and an earlier run has not resumed it.
	Unfinished bool

	databases []*databasepb.Status // as they were before the upgrade
}

// PlanUpgrade returns the machines that do not run the target, in the order of their upgrades: a machine that an
// earlier run has left drained, workers, servers without a vote, followers, and the leader last. It refuses with
// errs.Conflict if a machine cannot be upgraded now. Whether the releases fit is for package upgrade to say.
func PlanUpgrade(c *Cluster, target *versionpb.Build) ([]Upgrade, error) {
	for _, member := range c.Members {
		name := member.GetNode().GetName()
		hasIt := func(s *machinepb.Status) bool { return s.GetMachine().GetServer() == name }
		if !slices.ContainsFunc(c.Machines, hasIt) {
			return nil, errNotAdopted("server " + name)
		}
	}
	var plan []Upgrade
	for _, status := range c.Machines {
		m := status.GetMachine()
		u := Upgrade{Machine: m, Server: c.Member(m.GetServer()), Runner: c.Runner(m.GetName()), databases: c.Databases}
		if m.GetSsh() == "" && u.Server == nil {
			continue // A runner that was set up by hand may be older than the servers.
		}
		outdated := slices.DeleteFunc(u.builds(), func(b *versionpb.Build) bool { return SameBuild(b, target) })
		u.Unfinished = len(outdated) == 0
		if u.Unfinished && m.GetDrain().GetReason() != machinepb.Drain_REASON_UPGRADE {
			continue
		}
		if m.GetSsh() == "" {
			return nil, errNotAdopted(m.GetName())
		}
		u.From = append(outdated, target)[0].GetRelease()
		plan = append(plan, u)
	}
	slices.SortStableFunc(plan, func(a, b Upgrade) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), strings.Compare(a.Machine.GetName(), b.Machine.GetName()))
	})
	return plan, nil
}

// DescribeUpgrade returns what users read of the upgrades to a release, which may be an earlier one.
func DescribeUpgrade(c *Cluster, plan []Upgrade, release string) Summary {
	s := newSummary()
	for _, u := range plan {
		switch {
		case u.Unfinished:
			s.step("Resume %s, which runs %s already.", u.Machine.GetName(), release)
		case protocol.CompareReleases(release, u.From) < 0:
			s.step("Take %s (%s) back from %s to %s.", u.Machine.GetName(), u.Role(), u.From, release)
		default:
			s.step("Upgrade %s (%s) from %s to %s.", u.Machine.GetName(), u.Role(), u.From, release)
		}
	}
	if c.Interrupts() {
		s.note("With fewer than three servers, there is no quorum while one restarts: changes and new jobs wait, " +
			"and requests to its address fail.")
	}
	if len(c.Members) == 2 && c.Interrupts() {
		s.note("Both servers vote now, so the loss of either stops the cluster. From release 0.5 on, only one votes. %s",
			TwoServers)
	}
	return s
}

// NewerThan returns a machine that runs a later release than the given one, and that release. Patches do not count.
func NewerThan(c *Cluster, release string) (machine, runs string) {
	for _, status := range c.Machines {
		m := status.GetMachine()
		if runs := c.Member(m.GetServer()).GetNode().GetBuild().GetRelease(); protocol.CompareReleases(runs, release) > 0 {
			return m.GetName(), runs
		}
	}
	return "", ""
}

// NextLeader returns the server that should lead so that the leader runs a build, or "" if it does or no server can.
func NextLeader(c *Cluster, build *versionpb.Build) (name string) {
	for _, m := range c.Members {
		switch {
		case !SameBuild(m.GetNode().GetBuild(), build):
		case m.GetLeader():
			return ""
		case m.Votes() && m.Responds() && m.GetNode().GetDrainedAt() == nil:
			name = m.GetNode().GetName()
		}
	}
	return name
}

// OldPrograms returns a line for each workspace whose instances run an earlier release than the target. The line has
// the command that renews them, and their names in a comment.
func OldPrograms(instances []*clusterpb.Instances, target *versionpb.Build) (lines []string) {
	byCommand := map[string][]string{}
	for _, group := range instances {
		running := group.GetBuild().GetRelease()
		if group.GetConnected() == 0 || !release.IsOlder(running, target.GetRelease()) {
			continue
		}
		app := group.GetApp()
		command := fmt.Sprintf("waypoint up -remote -project=%s -workspace=%s", app.GetProject(), app.GetWorkspace())
		byCommand[command] = append(byCommand[command], fmt.Sprintf("%s (%s)", app.GetApp(), running))
	}

	for _, command := range slices.Sorted(maps.Keys(byCommand)) {
		names := slices.Compact(slices.Sorted(slices.Values(byCommand[command])))
		lines = append(lines, command+"  # "+strings.Join(names, ", "))
	}
	return lines
}

func errNotAdopted(what string) error {
	return errs.New(errs.Conflict, `it is not known how ssh reaches %s: `+
		`adopt the machines with "waypoint machine init DESTINATION...", which keeps their data`, what)
}

// builds returns the builds of the machine's server, runner and machine service, as far as they are known.
func (u Upgrade) builds() []*versionpb.Build {
	all := []*versionpb.Build{u.Server.GetNode().GetBuild(), u.Runner.GetBuild(), u.Machine.GetFacts().GetBuild()}
	return slices.DeleteFunc(all, func(b *versionpb.Build) bool { return b == nil })
}

// SameBuild reports whether two builds have the same release and commit.
func SameBuild(a, b *versionpb.Build) bool {
	return a.GetRelease() == b.GetRelease() && a.GetCommit() == b.GetCommit()
}

// Role returns "worker", "nonvoter", "follower" or "leader".
func (u Upgrade) Role() string {
	switch {
	case u.Server == nil:
		return "worker"
	case u.Server.GetLeader():
		return "leader"
	case u.Server.Votes():
		return "follower"
	}
	return "nonvoter"
}

func (u Upgrade) rank() int {
	// No other machine can be drained until this machine's drain has ended.
	if u.Machine.GetDrain() != nil || u.Server.GetNode().GetDrainedAt() != nil {
		return -1
	}
	return slices.Index([]string{"worker", "nonvoter", "follower", "leader"}, u.Role())
}

// Interrupts reports whether the cluster has no quorum while one of its servers restarts.
func (c *Cluster) Interrupts() bool {
	return clusterpb.RestartInterrupts(c.Members)
}

// WithoutDatabases returns an upgrade whose health does not depend on the databases. One that another machine's new
// programs have harmed must not keep this machine from going back.
func (u Upgrade) WithoutDatabases() Upgrade {
	u.databases = nil
	return u
}

// Unhealthy returns what is still wrong with the machine after its restart, or "" if it runs the target and works as
// it did before.
func (u Upgrade) Unhealthy(c *Cluster, target *versionpb.Build) string {
	name := u.Machine.GetName()
	server := c.Member(u.Machine.GetServer())
	runner := c.Runner(name)
	facts := c.Machine(name).GetMachine().GetFacts()
	wasInSwarm := u.Runner.GetSwarmRole() >= runnerpb.SwarmRole_SWARM_ROLE_WORKER
	switch {
	case u.Server != nil && !SameBuild(server.GetNode().GetBuild(), target):
		return "its server does not run " + target.GetRelease()
	case u.Server != nil && !server.Responds():
		return "its server does not respond"
	case u.Server.Votes() && !server.Votes() && !server.StandsBy(c.Members):
		return "its server does not vote"
	case server.GetNode().GetUrlDownAt() != nil:
		return "its server does not serve URLs"
	case u.Runner != nil && !SameBuild(runner.GetBuild(), target):
		return "no runner of " + target.GetRelease() + " is connected"
	case wasInSwarm && runner.GetSwarmRole() < runnerpb.SwarmRole_SWARM_ROLE_WORKER:
		return "its runner is not in the swarm"
	case u.Machine.GetFacts() != nil && !SameBuild(facts.GetBuild(), target):
		return "its machine service does not run " + target.GetRelease()
	case facts.GetProblem() != "" && facts.GetProblem() != u.Machine.GetFacts().GetProblem():
		return "its machine service reports: " + facts.GetProblem()
	}
	for _, now := range c.Databases {
		wasHealthy := slices.ContainsFunc(u.databases, func(before *databasepb.Status) bool {
			return before.GetDatabase().GetId() == now.GetDatabase().GetId() && before.GetHealthy()
		})
		if wasHealthy && !now.GetHealthy() {
			return fmt.Sprintf("database %s has %s", path(now.GetDatabase().GetApp()), now.GetSummary())
		}
	}
	return ""
}
