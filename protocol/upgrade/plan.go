package upgrade

import (
	"cmp"
	"slices"
	"strings"

	"waypoint/api/clusterpb"
	"waypoint/protocol"
)

// Plan is the order in which the servers are upgraded, or go back.
type Plan struct {
	Release string `json:"release"` // the release to upgrade to
	Steps   []Step `json:"steps"`   // one per server that is not upgraded yet
	// Before is what to do before the first step.
	Before []Line `json:"before,omitempty"`
	// Interrupts means that there is no quorum while a voter restarts, because the cluster has
	// one server, or two that both vote.
	Interrupts bool `json:"interrupts"`
	// Afterwards are the components that should be upgraded after the servers.
	Afterwards []Component `json:"afterwards"`
}

// Step is the upgrade of one server.
type Step struct {
	Name     string `json:"name"`
	ID       string `json:"id"`
	Addr     string `json:"addr"`
	Role     string `json:"role"`    // "nonvoter", "follower" or "leader"
	Release  string `json:"release"` // the release that the server runs now
	Commands []Line `json:"commands"`
}

// Line is a command to run, or what to do by hand.
type Line struct {
	Command string `json:"command,omitempty"`
	Note    string `json:"note,omitempty"`
}

// NewPlan orders the servers of an assessment that is Safe: those without a vote, the
// followers, and the leader last.
func NewPlan(a *Assessment, c *clusterpb.ComponentsResponse) *Plan {
	p := &Plan{Release: a.Release, Steps: []Step{}, Afterwards: []Component{}}
	for _, m := range c.GetMembers() {
		if action := a.action(m.GetNode().GetName()); action == protocol.Upgrade || action == protocol.Back {
			p.Steps = append(p.Steps, p.step(m, len(c.GetMembers()) > 1))
		}
	}
	// Once one server has gone back, the cluster no longer finalizes the upgrade anyway.
	if a.Back && len(a.Probation.Waiting) == 0 && !a.Probation.Held {
		p.Before = []Line{{Command: "waypoint operator upgrade hold", Note: "so that it is not finalized meanwhile"}}
	}
	p.Interrupts = clusterpb.RestartInterrupts(c.GetMembers())
	order := []string{"nonvoter", "follower", "leader"}
	slices.SortStableFunc(p.Steps, func(x, y Step) int {
		byRole := cmp.Compare(slices.Index(order, x.Role), slices.Index(order, y.Role))
		return cmp.Or(byRole, strings.Compare(x.Name, y.Name))
	})
	for _, part := range a.Components {
		if part.Action == protocol.Later {
			p.Afterwards = append(p.Afterwards, part)
		}
	}
	return p
}

// action returns what is to be done about a server.
func (a *Assessment) action(server string) protocol.Action {
	for _, part := range a.Components {
		if part.Kind == protocol.PartNode && part.Name == server {
			return part.Action
		}
	}
	return protocol.Unknown
}

func (p *Plan) step(m *clusterpb.Member, hasOtherServers bool) Step {
	node := m.GetNode()
	s := Step{
		Name:    node.GetName(),
		ID:      node.GetId(),
		Addr:    node.GetAddr(),
		Role:    "follower",
		Release: node.GetBuild().GetRelease(),
	}
	switch {
	case m.GetLeader():
		s.Role = "leader"
	case m.GetSuffrage() != "voter":
		s.Role = "nonvoter"
	}
	if s.Role == "leader" && hasOtherServers {
		s.Commands = append(s.Commands, Line{Command: "waypoint operator raft transfer-leader"})
	}
	if hasOtherServers {
		s.Commands = append(s.Commands, Line{Command: "waypoint operator upgrade drain " + s.Name})
	}
	s.Commands = append(s.Commands,
		Line{Note: "on its host: install " + p.Release + " and restart the server"},
		Line{Command: "waypoint operator members", Note: "go on when " + s.Name + " is alive and runs " + p.Release})
	return s
}
