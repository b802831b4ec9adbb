package ui

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/copiespb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/api/usagepb"
	"waypoint/api/volumepb"
	"waypoint/test/must"
)

// randomFacts returns answers that need not agree with each other, as if the cluster had changed between them.
func randomFacts(r *rand.Rand) *overviewFacts {
	rarely := func() bool { return r.IntN(25) == 0 }
	ref := &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}
	app := &deploymentpb.AppStatus{App: ref, Deployment: &deploymentpb.Deployment{}, Healthy: !rarely()}
	volume := &volumepb.Volume{Project: "shop", Copies: &copiespb.Volume{Writer: "a", Holders: []*copiespb.Holder{{Machine: "b"}}}}
	f := &overviewFacts{
		machines:   &machinepb.ListResponse{Check: &machinepb.CheckResponse{Survives: !rarely(), Summary: "Checked."}},
		oneMachine: rarely(),
		status:     &deploymentpb.StatusResponse{ProblemsKnown: !rarely(), Apps: []*deploymentpb.AppStatus{app}},
		databases:  []*databasepb.Status{{Healthy: !rarely(), Database: &databasepb.Database{App: ref, State: databasepb.State_STATE_READY}}},
		volumes:    []*volumepb.Volume{volume},
		traffic:    []*usagepb.Traffic{{App: ref, Requests: []uint64{5, 5}, Errors: []uint64{r.Uint64N(2), 0}}},
	}
	if rarely() {
		volume.Problem = "behind"
	}
	if rarely() {
		f.machines.Causes = []*deploymentpb.Cause{{Machine: "b", Planned: rarely()}}
	}
	if rarely() {
		kind := []string{"disk-full", deploymentpb.CauseMachineOff}[r.IntN(2)]
		f.status.Problems = []*deploymentpb.Problem{{Kind: kind, Severity: deploymentpb.Problem_Severity(r.IntN(5))}}
	}
	if rarely() {
		for i := range 2 * maxProjectCards {
			f.volumes = append(f.volumes, &volumepb.Volume{Project: fmt.Sprint("blog", i)})
		}
	}
	for _, name := range []string{"a", "b", "c"}[r.IntN(3):] {
		status := &machinepb.Status{
			Machine:   &machinepb.Machine{Name: name, Facts: &machinepb.Facts{CpuPercent: proto.Uint32(r.Uint32N(101))}},
			Up:        !rarely(),
			Workloads: []*machinepb.Workload{{Kind: "app", App: ref, IfOff: machinepb.Workload_Outcome(r.IntN(4))}},
		}
		if rarely() {
			status.Problems = []string{"its runner is not connected"}
		}
		if rarely() {
			status.Machine.Drain = &machinepb.Drain{Phase: machinepb.Drain_Phase(r.IntN(4))}
		}
		finding := &machinepb.Finding{Effect: machinepb.Finding_Effect(r.IntN(4)), PauseSeconds: r.Uint32N(2)}
		f.machines.Machines = append(f.machines.Machines, status)
		f.machines.Check.Machines = append(f.machines.Check.Machines, &machinepb.Check{Machine: name, Findings: []*machinepb.Finding{finding}})
	}
	return f
}

func TestTheHeadlineIsGreenExactlyIfNothingBelowItWarns(t *testing.T) {
	pages, err := New(Config{Local: NewLocal("token")})
	must.NoError(t, err)
	t.Cleanup(pages.Close)
	sign := regexp.MustCompile(`<span class="sign .*`)
	warns := regexp.MustCompile(`warning|failure|▲|✕| high=|card off|card cause`)
	seen := map[bool]int{}
	for seed := range uint64(1000) {
		f := randomFacts(rand.New(rand.NewPCG(seed, 0)))
		v := &view{conn: &calls{stale: seed%50 == 0}}
		var html strings.Builder
		must.NoError(t, pages.templates.execute(&html, "overview", "live", content{v, newOverview(f, v.Stale())}))
		isGreen := strings.Contains(html.String(), `"sign ok"`)
		found := warns.FindString(sign.ReplaceAllString(html.String(), ""))
		if isGreen != (found == "" && f.status.GetProblemsKnown()) {
			t.Fatalf("seed %d: green is %v, and the first warning is %q:\n%s", seed, isGreen, found, &html)
		}
		seen[isGreen]++
	}
	if min(seen[true], seen[false]) < 200 {
		t.Errorf("the pages are too much alike: %v", seen)
	}
}
