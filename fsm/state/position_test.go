package state

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/execpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
)

// Readers of long lists continue at a position.
func TestListsAreSortedByPosition(t *testing.T) {
	s := New()
	w := s.Begin().Command()
	n := 0
	for _, project := range []string{"p", "p-1", "q"} {
		for _, name := range []string{"web", "api"} {
			for _, workspace := range []string{"prod", "default"} {
				for sequence := range 3 {
					n++
					ref, id, created := app(project, name, workspace), fmt.Sprint("id", 100-n), at(int64(n/3))
					Put(w, &deploymentpb.Deployment{Id: id, App: ref, Sequence: uint64(sequence), CreatedAt: created})
					Put(w, &deploymentpb.Instance{Id: id, App: ref, DeploymentId: id, DeploymentSequence: uint64(sequence)})
					Put(w, &jobpb.Job{Id: id, CreatedAt: created, State: jobpb.State(1 + n%3), Spec: &jobpb.Spec{Project: project}})
					Put(w, &execpb.Session{Id: id, App: ref, StartedAt: created})
					Put(w, &runnerpb.Runner{Id: id, Name: name})
					Put(w, &hostnamepb.Hostname{Name: id, App: ref})
					Put(w, &hostnamepb.Hostname{Name: id + ".example.com", App: ref})
					for _, scope := range widening(DeploymentScope(ref, id), false) {
						Put(w, &configpb.Variable{Scope: scope, Name: fmt.Sprint("V", sequence)})
					}
				}
			}
		}
	}
	for _, ref := range []*apppb.Ref{{}, {Project: "p"}, {App: "web"}, app("p", "web", "prod")} {
		sorted(t, "deployments", w.Deployments(ref, true, 0))
		sorted(t, "instances", w.Instances(ref, "", true))
		sorted(t, "exec sessions", w.ExecSessions(ref, "", false, 0))
		sorted(t, "hostnames", w.Hostnames(ref))
		scope := &configpb.Scope{Project: ref.GetProject(), App: ref.GetApp(), Workspace: ref.GetWorkspace()}
		sorted(t, "variables", w.ConfigVariables(scope, false))
		sorted(t, "variables within", w.ConfigVariablesWithin(scope))
	}
	sorted(t, "jobs", w.Jobs(JobFilter{}))
	sorted(t, "active jobs", w.Jobs(JobFilter{States: []jobpb.State{jobpb.State_STATE_QUEUED, jobpb.State_STATE_RUNNING}}))
	sorted(t, "runners", w.Runners())
}

func sorted[M proto.Message](t *testing.T, what string, rows []M) {
	t.Helper()
	if len(rows) < 3 {
		t.Errorf("%s: only %d rows", what, len(rows))
	}
	for i := 1; i < len(rows); i++ {
		if Position(rows[i-1]) >= Position(rows[i]) {
			t.Errorf("%s: %v comes before %v", what, rows[i-1], rows[i])
		}
	}
}
