package command

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/command/cli"
	"waypoint/errs"
)

func TestDeploymentDiffShowsWhatChanged(t *testing.T) {
	w := newTestEnv(t)
	w.WriteProject("shop", "web")
	source := func(digit string, modified bool) *deploymentpb.Source {
		return &deploymentpb.Source{Commit: strings.Repeat(digit, 40), Modified: modified}
	}
	versions := map[string]*deploymentpb.GetDeploymentResponse{
		idA: {Deployment: &deploymentpb.Deployment{Id: idA, App: web(), Sequence: 11, Plugin: "local", Instances: 2},
			Build: &deploymentpb.Build{Sequence: 7, Source: source("a", false)}},
		idB: {Deployment: &deploymentpb.Deployment{Id: idB, App: web(), Sequence: 12, Plugin: "local", Instances: 3},
			Build: &deploymentpb.Build{Sequence: 8, Source: source("b", true)}},
	}
	variables := map[string][]*configpb.Variable{
		idA: {{Name: "COLOR", Value: "blue"}, {Name: "OLD", Value: "x"}, {Name: "SAME", Value: "1"}},
		idB: {{Name: "COLOR", Value: "green"}, {Name: "NEW", Value: strings.Repeat("y", 100), File: &configpb.File{Path: "/etc/x", Mode: 0o600}}, {Name: "SAME", Value: "1"}},
	}
	w.Cluster.Answer(deployments+"ListDeployments", &deploymentpb.ListDeploymentsResponse{Deployments: []*deploymentpb.Deployment{
		versions[idB].GetDeployment(), versions[idA].GetDeployment(),
	}})
	w.Cluster.Answers[deployments+"GetDeployment"] = func(_ context.Context, request proto.Message) (proto.Message, error) {
		return versions[request.(*deploymentpb.GetDeploymentRequest).GetId()], nil
	}
	w.Cluster.Answers["waypoint.config.Config/Get"] = func(_ context.Context, request proto.Message) (proto.Message, error) {
		r := request.(*configpb.GetRequest)
		if !r.GetExact() || r.GetScope().GetWorkspace() != "default" {
			return nil, errs.New(errs.Invalid, "asked for %v", r)
		}
		return &configpb.GetResponse{Variables: variables[r.GetScope().GetDeployment()]}, nil
	}
	w.Prints(`
CHANGED    v11         v12
build      #7          #8
commit     aaaaaaaaaa  bbbbbbbbbb (modified)
instances  2           3
COLOR      blue        green
NEW        -           /etc/x 0600: yyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyy...
OLD        x           -

For the commits, run "git log aaaaaaaaaa..bbbbbbbbbb".
`, "deployment", "diff", "-show", "v11", "v12")
	w.Prints(`
CHANGED    v11         v12
build      #7          #8
commit     aaaaaaaaaa  bbbbbbbbbb (modified)
instances  2           3
COLOR      (hidden)    (hidden)
NEW        -           (hidden)
OLD        (hidden)    -

For the commits, run "git log aaaaaaaaaa..bbbbbbbbbb".
`, "deployment", "diff", "v11", "v12")
	w.Prints("v11 and v11 do not differ.\n", "deployment", "diff", "v11", idA)

	stdout, _ := w.Succeeds("deployment", "diff", "-show", "-json", "v11", "v12")
	var got comparison
	if err := json.Unmarshal([]byte(stdout), &got); err != nil || len(got.Properties) != 3 || len(got.Variables) != 3 ||
		got.Variables[1].From != nil || !strings.HasSuffix(*got.Variables[1].To, variables[idB][1].GetValue()) {
		t.Errorf("%v: %s", err, stdout)
	}
	w.Fails(cli.ExitUsage, "select two deployments", "deployment", "diff", "v11")
	w.Fails(cli.ExitFailure, "no deployment v9", "deployment", "diff", "v9", "v11")
}
