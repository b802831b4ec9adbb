// Package upgrade decides, from what a cluster consists of and the build to upgrade to,
// whether its servers can be upgraded, what has to be upgraded before them, and in which
// order. The rules are those of package protocol. It must not know flags, connections or
// how results are printed, except for sentences.
package upgrade

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"waypoint/api/clusterpb"
	"waypoint/api/versionpb"
	"waypoint/protocol"
)

// Result is the answer to whether an upgrade is safe.
type Result string

// The results.
const (
	Safe    Result = "safe"
	Unsafe  Result = "unsafe"
	Unclear Result = "unknown"
)

// Assessment says what an upgrade of the servers means for everything that talks to
// them.
type Assessment struct {
	Result     Result      `json:"result"`
	Answer     string      `json:"answer"`  // one sentence
	Release    string      `json:"release"` // the release to upgrade to
	Rule       string      `json:"rule"`    // which releases servers can be upgraded from, in one sentence
	Missing    []string    `json:"missing"` // what is not known; not empty if the result is Unclear
	Components []Component `json:"components"`
	Probation  *Probation  `json:"probation,omitempty"` // of the release that the servers have now
	Back       bool        `json:"back"`                // servers would go back to an older release
}

// Component is one server, or runners, entrypoints or command lines of the same build.
type Component struct {
	Kind         protocol.PartKind `json:"kind"`
	Name         string            `json:"name"`
	Users        []string          `json:"users,omitempty"` // who has used the command lines
	Count        int               `json:"count"`
	Disconnected int               `json:"disconnected"` // how many of Count are disconnected, and may come back
	Release      string            `json:"release"`
	Protocol     string            `json:"protocol"` // the protocol that the component speaks to the servers
	Min          uint32            `json:"min"`      // the oldest version of that protocol that it speaks
	Current      uint32            `json:"current"`
	Action       protocol.Action   `json:"action"`
	Advice       string            `json:"advice"`

	build *versionpb.Build
}

// Assess judges an upgrade of the servers to the target. Components that stand in the
// way come first.
func Assess(target *versionpb.Build, c *clusterpb.ComponentsResponse) *Assessment {
	a := &Assessment{Release: target.GetRelease(), Rule: rule(target), Missing: missing(c), Components: components(c)}
	a.Probation = ProbationOfMembers(c.GetMembers(), c.GetActiveNodeVersion())
	parts := make([]protocol.Part, len(a.Components))
	for i, part := range a.Components {
		parts[i] = protocol.Part{Kind: part.Kind, Name: part.Name, Build: part.build, MayGoBack: a.Probation.AllowsBack(target)}
	}
	for i, v := range protocol.Report(target, parts) {
		part := &a.Components[i]
		spoken := protocol.Of(part.build.GetRanges(), part.Kind.Protocol())
		part.Release = part.build.GetRelease()
		part.Protocol = part.Kind.Protocol()
		part.Min = spoken.GetMin()
		part.Current = spoken.GetCurrent()
		part.Action = v.Action
		part.Advice = v.Advice
		a.Back = a.Back || v.Action == protocol.Back
		if v.Action == protocol.Unknown {
			a.Missing = append(a.Missing, fmt.Sprintf("%s %s", part.subject(), v.Advice))
		}
	}
	slices.SortStableFunc(a.Components, func(x, y Component) int {
		return cmp.Compare(urgency(x.Action), urgency(y.Action))
	})
	a.conclude()
	return a
}

// rule says which releases servers can be upgraded from.
func rule(target *versionpb.Build) string {
	switch {
	case target.GetPrevious() == "":
		return "Servers cannot skip a release."
	case target.GetOldest() == "":
		return fmt.Sprintf(
			"Servers cannot skip a release: %s upgrades from %s.", target.GetRelease(), target.GetPrevious())
	}
	return fmt.Sprintf(
		"%s runs beside servers of %s, and opens the data of every release since %s.",
		target.GetRelease(), target.GetPrevious(), target.GetOldest())
}

// urgency sorts actions.
func urgency(a protocol.Action) int {
	return slices.Index([]protocol.Action{
		protocol.First, protocol.TooNew, protocol.Unknown, protocol.Upgrade, protocol.Back, protocol.Later, protocol.None,
	}, a)
}

// missing lists what the servers could not say.
func missing(c *clusterpb.ComponentsResponse) []string {
	names := map[string]string{}
	for _, m := range c.GetMembers() {
		names[m.GetNode().GetId()] = m.GetNode().GetName()
	}
	list := []string{}
	for _, r := range c.GetCallRecords() {
		name := names[r.GetNodeId()]
		switch {
		case r.GetError() != "":
			list = append(list, fmt.Sprintf(
				"server %s did not say which command lines call it: %s", name, r.GetError()))
		case r.GetIncomplete():
			list = append(list, fmt.Sprintf("server %s was called by more command lines than it remembers", name))
		}
	}
	return list
}

func components(c *clusterpb.ComponentsResponse) []Component {
	var list []Component
	for _, m := range c.GetMembers() {
		list = append(list, Component{
			Kind:  protocol.PartNode,
			Name:  m.GetNode().GetName(),
			Count: 1,
			build: m.GetNode().GetBuild(),
		})
	}
	for _, r := range c.GetRunners() {
		list = append(list, Component{
			Kind:         protocol.PartRunner,
			Name:         r.GetName(),
			Count:        int(r.GetConnected() + r.GetDisconnected()),
			Disconnected: int(r.GetDisconnected()),
			build:        r.GetBuild(),
		})
	}
	for _, i := range c.GetInstances() {
		list = append(list, Component{
			Kind:         protocol.PartEntrypoint,
			Name:         Deployment(i),
			Count:        int(i.GetConnected() + i.GetDisconnected()),
			Disconnected: int(i.GetDisconnected()),
			build:        i.GetBuild(),
		})
	}
	return append(list, commandLines(c.GetCommandLines())...)
}

// Deployment names a deployment: "shop/web v3", and its workspace if that is not the
// default one.
func Deployment(i *clusterpb.Instances) string {
	name := fmt.Sprintf("%s/%s v%d", i.GetApp().GetProject(), i.GetApp().GetApp(), i.GetDeploymentSequence())
	if w := i.GetApp().GetWorkspace(); w != "" && w != "default" {
		name += " in " + w
	}
	return name
}

// commandLines groups the command lines of the same build, since each developer may
// have one.
func commandLines(lines []*clusterpb.CommandLine) []Component {
	var list []Component
	groups := map[string]int{}
	for _, line := range lines {
		build := line.GetBuild()
		key := line.GetProgram() + " " + build.GetRelease() + " " + protocol.EncodeRanges(build.GetRanges())
		i, known := groups[key]
		if !known {
			i = len(list)
			groups[key] = i
			list = append(list, Component{Kind: protocol.PartCLI, build: build})
		}
		user := line.GetUser()
		if line.GetProgram() != protocol.Agent {
			user += " (" + line.GetProgram() + ")"
		}
		list[i].Users = append(list[i].Users, user)
		list[i].Count++
	}
	for i := range list {
		list[i].Name = enumerate(list[i].Users)
	}
	return list
}

// enumerate returns "a", "a and b", or "a, b and 3 others".
func enumerate(names []string) string {
	switch n := len(names); {
	case n == 0:
		return ""
	case n == 1:
		return names[0]
	case n <= 3:
		return strings.Join(names[:n-1], ", ") + " and " + names[n-1]
	default:
		return fmt.Sprintf("%s, %s and %d others", names[0], names[1], n-2)
	}
}
