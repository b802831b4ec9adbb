package ui

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/protocol/upgrade"
	running "waypoint/version"
)

// clusterPage is the page of the machines, servers and runners.
type clusterPage struct {
	Quorum   state // whether the cluster survives the loss of a server
	Machines []machineCard
	Servers  []server
	Runners  []runner
	Patching *patching
	// Probation is nil unless a release of Waypoint is on probation.
	Probation *upgrade.Probation
}

// server is a server of the cluster.
type server struct {
	Member   *clusterpb.Member
	newest   uint64 // the highest index that any server has applied
	standsBy bool   // it gets no vote until there is a third server
}

// memberState is the state of a server.
func memberState(s server) state {
	m := s.Member
	switch {
	case !m.Responds():
		return failure("Does not respond")
	case m.GetHealth().GetBehind():
		return warning("Behind: it does not keep up with the log")
	case m.GetNode().GetDrainedAt() != nil:
		return warning("Drained: clients are moved to other servers")
	case s.standsBy:
		return usual("Follower: it votes once there are three servers")
	case !m.Votes():
		return busy("Joining: it has no vote yet")
	case m.GetLeader():
		return usual("Leader")
	}
	return usual("Follower")
}

// maxLag is how many log entries a server may lack and still count as up to date. The check before a server is
// drained allows the other servers the same lag.
const maxLag = 1024

// Log says how far the server has the Raft log, and when the leader last heard from one that is silent.
func (s server) Log() state {
	health := s.Member.GetHealth()
	silence := time.Duration(health.GetLastContactMs()) * time.Millisecond
	if !s.Member.Responds() && silence >= time.Second {
		return warning(fmt.Sprintf("%d entries behind, last contact %s ago", health.GetLag(), amount.Span(silence.Round(time.Second))))
	}
	if health.GetBehind() {
		return warning(fmt.Sprintf("%d entries behind", health.GetLag()))
	}

	lag := s.newest - s.Member.GetAppliedIndex()
	switch {
	case s.Member.GetAppliedIndex() == 0:
		return inactive("Not known")
	case lag > maxLag:
		return warning(fmt.Sprintf("%d entries behind", lag))
	}
	return usual("Up to date")
}

// Archived says when the server has saved an archive of the state.
func (s server) Archived(v *view) state {
	archives := s.Member.GetArchives()
	done := archives.GetCompletedAt()
	switch {
	case archives == nil:
		return inactive("None")
	case archives.GetError() != "":
		return failure("Failed: " + firstLine(archives.GetError()))
	case done == nil:
		return inactive("None yet")
	case v.now.Sub(done.AsTime()) > 2*archives.GetEvery().AsDuration()+time.Minute:
		return warning(ago(v, done))
	}
	return usual(ago(v, done))
}

// runner is a row of the page.
type runner struct{ Runner *runnerpb.Runner }

// Connected returns the state of the runner.
func (r runner) Connected() state {
	if r.Runner.GetState() == runnerpb.State_STATE_ATTACHED {
		return usual("Connected")
	}
	return warning("Not connected")
}

// labels lists the labels of a runner.
func labels(set map[string]string) string {
	var list []string
	for name, value := range set {
		list = append(list, name+"="+value)
	}
	slices.Sort(list)
	return strings.Join(list, ", ")
}

func loadCluster(v *view) (any, error) {
	members, err := clusterpb.NewClusterClient(v.conn).Members(v.ctx, &clusterpb.MembersRequest{Status: true})
	if err != nil {
		return nil, err
	}
	facts := &overviewFacts{}
	if err := facts.readStatus(v); err != nil {
		return nil, err
	}
	machines := facts.machines
	volumes, err := listVolumes(v, nil)
	if err != nil {
		return nil, err
	}
	page := &clusterPage{Quorum: quorum(members.GetMembers()), Machines: machineCards(machines, volumes, &attention{})}
	page.Patching = newPatching(machines)
	page.Probation = upgrade.ProbationOfMembers(members.GetMembers(), members.GetActiveNodeVersion())
	newest := uint64(0)
	for _, m := range members.GetMembers() {
		newest = max(newest, m.GetAppliedIndex())
	}
	for _, m := range members.GetMembers() {
		page.Servers = append(page.Servers, server{m, newest, m.StandsBy(members.GetMembers())})
	}
	runners, err := runnerpb.NewRunnerServiceClient(v.conn).List(v.ctx, &runnerpb.ListRequest{})
	if err != nil && !errs.Is(err, errs.PermissionDenied) {
		return nil, err
	}
	for _, r := range runners.GetRunners() {
		if !r.GetLocal() {
			page.Runners = append(page.Runners, runner{r})
		}
	}
	return page, nil
}

// quorum says how many more servers the cluster can lose.
func quorum(members []*clusterpb.Member) state {
	q := clusterpb.QuorumOf(members)
	voters, up, spare := q.Voters, q.Up, q.Spare()
	switch {
	case spare < 0:
		return failure(fmt.Sprintf("%d of %d servers respond. Changes wait until %d do. %s",
			up, voters, q.Needed(), clusterpb.ViewMayBeOld))
	case clusterpb.OnlyVoter(members) != nil:
		return usual(fmt.Sprintf("Only %s votes, so the cluster stops if that server fails. Surviving a failure takes 3 servers.",
			clusterpb.OnlyVoter(members).GetNode().GetName()))
	case up < voters && spare == 0:
		return warning(fmt.Sprintf("%d of %d servers respond. If one more is lost, changes wait until it is back.",
			up, voters))
	case up < voters:
		return warning(fmt.Sprintf("%d of %d servers respond. The cluster can lose %d more.", up, voters, spare))
	case spare == 0:
		return usual("All servers respond. The cluster needs 3 servers to survive the failure of one.")
	default:
		return usual(fmt.Sprintf("All %d servers respond. The cluster can lose %d of them.", voters, spare))
	}
}

// upgradePage says which components would no longer work with a release.
type upgradePage struct {
	*upgrade.Assessment
	Target string // the release as it was entered; empty for the release of the server that answers
	Error  string
}

// Kind is the kind of the answer's banner.
func (p *upgradePage) Kind() string {
	switch p.Result {
	case upgrade.Unsafe:
		return "failure"
	case upgrade.Unclear:
		return "warning"
	}
	return ""
}

// verdict says what to do about a component.
func verdict(c upgrade.Component) state {
	mark, words := c.Verdict()
	words = capital(words)
	switch {
	case mark == "!":
		return failure(words)
	case mark == "?":
		return warning(words)
	}
	return usual(words)
}

// reason is the advice about a component, without the words that have a column of their own.
func reason(c upgrade.Component) string {
	_, words := c.Verdict()
	return strings.TrimPrefix(c.Advice, words+": ")
}

func loadUpgrade(v *view) (any, error) {
	page := &upgradePage{}
	return page, page.assess(v)
}

func submitUpgrade(v *view) (string, any, error) {
	page := &upgradePage{Target: strings.TrimSpace(v.PostFormValue("target"))}
	err := page.assess(v)
	if err != nil {
		page.Error = message(err)
	}
	return "", page, err
}

// assess judges the upgrade to the target.
func (p *upgradePage) assess(v *view) error {
	if !v.Admin() {
		return errs.New(errs.PermissionDenied,
			"this needs the role admin: the report lists everything that connects to the servers")
	}
	build := running.Build()
	if p.Target != "" {
		var err error
		if build, err = upgrade.ParseTarget([]byte(p.Target)); err != nil {
			return errs.New(errs.Invalid, "this is not what \"waypoint version -client -json\" prints: %w", err)
		}
	}
	components, err := clusterpb.NewClusterClient(v.conn).Components(v.ctx, &clusterpb.ComponentsRequest{})
	if err != nil {
		return err
	}
	p.Assessment = upgrade.Assess(build, components)
	return nil
}
