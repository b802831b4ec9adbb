package machine_test

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/test/must"
)

// deployOnCopies deploys an app on the machine a, with a volume that b and c have copies of.
func (s *surveyed) deployOnCopies(project string) {
	volume := &deploymentpb.Volume{Id: project, Workspace: "default", Name: "data", Host: "a", HasCopies: true}
	storage := &deploymentpb.Storage{Volumes: []*deploymentpb.Volume{volume}, MountedCopies: []string{project}}
	s.deploy(project, &deploymentpb.Deployment{Plugin: "docker", Storage: storage}, "a")
	putRow(s, &copiespb.Volume{
		Id: project, Project: project, Workspace: "default", Name: "data", Phase: copiespb.Volume_PHASE_ACTIVE,
		Writer: "a", Confirmers: []string{"b"}, Holders: []*copiespb.Holder{{Machine: "a"}, {Machine: "b"}, {Machine: "c"}},
		Options: &copiespb.Options{Copies: 3},
	})
}

// loseC registers the machines, and records that c went off three minutes ago.
func (s *surveyed) loseC() {
	at := timestamppb.New(time.Now().Add(-3 * time.Minute))
	putRow(s, &machinepb.Machine{Name: "a"})
	incidents := []*machinepb.Incident{{App: &apppb.Ref{Project: "secret"}}}
	putRow(s, &machinepb.Machine{Name: "b", Facts: &machinepb.Facts{Incidents: incidents}})
	putRow(s, &machinepb.Machine{Name: "c", DownSince: at})
	putRow(s, &runnerpb.Runner{Id: "c", Host: "c", State: runnerpb.State_STATE_LOST, ChangedAt: at})
	s.members[2].Gossip = "dead"
	for _, i := range s.store.Read().Instances(nil, "", false) {
		if i.GetMachine() == "c" {
			lost := proto.CloneOf(i)
			lost.State = deploymentpb.InstanceState_INSTANCE_STATE_LOST
			lost.ChangedAt = at
			putRow(s, lost)
		}
	}
}

func TestTheListHasTheCausesThatTheCallerMaySee(t *testing.T) {
	s := survey(t)
	s.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop"}})
	s.deploy("shop", &deploymentpb.Deployment{Plugin: "docker"}, "a", "c")
	s.deployOnCopies("secret")
	s.loseC()
	const forAll = "the servers (2 of 3 up, no other may fail), app shop/web (1 of 2 instances ready)"
	for token, want := range map[string]string{
		s.User: forAll + ", volume secret/data (2 of 3 copies)",
		s.UserWith(authpb.Role_ROLE_DEVELOPER, "shop"): forAll,
	} {
		list, err := s.client(token).List(t.Context(), &machinepb.ListRequest{Check: true})
		must.NoError(t, err)
		causes := deploymentpb.Causes(list.GetCauses())
		if len(causes) != 1 || causes[0].GetTitle() != "Machine c has been off for 3 minutes." || !causes.ExplainServer("c") {
			t.Fatalf("the causes are %v", causes)
		}
		if got := deploymentpb.DescribeConsequences(causes[0].GetWaiting(), 9); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		const warning = "volume data: the copy on c does not answer: " +
			`bring that machine back, or use "waypoint machine replace" if it is gone for good`
		explained := causes.ExplainWarning(&apppb.Ref{Project: "secret", App: "web", Workspace: "default"}, warning)
		seesAll := token == s.User
		if explained != seesAll || strings.Contains(list.String(), "secret") != seesAll || len(list.GetCheck().GetMachines()) != 3 {
			t.Errorf("the list is %v", list)
		}
	}
}
