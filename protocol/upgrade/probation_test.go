package upgrade

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/clusterpb"
	"waypoint/api/versionpb"
)

// releaseWith returns a build that speaks a version of the node protocol, and the one before.
func releaseWith(name, previous string, node uint32) *versionpb.Build {
	ranges := &versionpb.Ranges{Api: span(1, 1), Entrypoint: span(1, 1), Node: span(node-1, node)}
	return &versionpb.Build{Release: name, Previous: previous, Oldest: "0.1", Ranges: ranges}
}

// onProbation returns three servers that have gone from 0.7 to 0.8, an hour apart.
func onProbation() *clusterpb.ComponentsResponse {
	c := &clusterpb.ComponentsResponse{ActiveNodeVersion: 9}
	for i, role := range []string{"leader", "follower", "follower"} {
		m := server(string(rune('a'+i)), "", role)
		m.Node.Build = releaseWith("0.8.0", "0.7", 10)
		m.Node.Probation = &clusterpb.Probation{Release: "0.8.0", Since: timestamppb.New(time.Date(2027, 1, 9, i, 0, 0, 0, time.UTC))}
		c.Members = append(c.Members, m)
	}
	return c
}

func TestServersGoBackOnlyDuringTheProbation(t *testing.T) {
	before, same, next := releaseWith("0.7.2", "0.6", 9), releaseWith("0.8.0", "0.7", 10), releaseWith("0.9.0", "0.8", 11)
	for name, tt := range map[string]struct {
		change func(*clusterpb.ComponentsResponse)
		target *versionpb.Build
		want   string
	}{
		"on probation": {nil, before, "Safe: 3 servers can go back to 0.7.2"},
		"half way back": {
			func(c *clusterpb.ComponentsResponse) { c.Members[1].Node.Build = before }, before, "Safe: 2 servers can go back",
		},
		"two releases":     {nil, releaseWith("0.6.0", "0.5", 8), "Not possible: 0.6.0 is older than release 0.8.0 of server a"},
		"being finalized":  {func(c *clusterpb.ComponentsResponse) { c.Members[2].Node.Probation.Finalizing = true }, before, "Not possible"},
		"finalized":        {func(c *clusterpb.ComponentsResponse) { c.ActiveNodeVersion = 10 }, before, "Not possible"},
		"the same release": {nil, same, "Nothing to upgrade"},
		"the next release": {nil, next, `must be finalized first, with "waypoint operator upgrade finalize"`},
	} {
		c := onProbation()
		if tt.change != nil {
			tt.change(c)
		}
		if got := Assess(tt.target, c).Answer; !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestThePlanBackHoldsTheUpgradeFirst(t *testing.T) {
	c := onProbation()
	plan := NewPlan(Assess(releaseWith("0.7.2", "0.6", 9), c), c)

	if len(plan.Before) != 1 || plan.Before[0].Command != "waypoint operator upgrade hold" {
		t.Errorf("the plan begins with %v, want a hold", plan.Before)
	}
	if len(plan.Steps) != 3 || plan.Steps[2].Role != "leader" {
		t.Errorf("the steps are %v, want three with the leader last", plan.Steps)
	}
}

func TestTheEndOfAProbationIsTold(t *testing.T) {
	hold := func(m *clusterpb.Member, held bool, at int64) {
		m.Node.Probation.Held, m.Node.Probation.HeldSetAt = held, timestamppb.New(time.Unix(at, 0))
	}
	for want, change := range map[string]func([]*clusterpb.Member){
		"it ends at 2027-01-10 02:00 UTC": func([]*clusterpb.Member) {},
		"a day after the upgrade has reached b": func(m []*clusterpb.Member) {
			m[1].Node.Build = releaseWith("0.7.2", "0.6", 9)
		},
		"an admin holds it": func(m []*clusterpb.Member) { hold(m[1], true, 5) },
		"if nothing has got worse": func(m []*clusterpb.Member) {
			hold(m[0], true, 5)
			hold(m[1], false, 6)
			hold(m[2], true, 5)
		},
	} {
		c := onProbation()
		change(c.GetMembers())
		if got := ProbationOfMembers(c.GetMembers(), c.GetActiveNodeVersion()).String(); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
