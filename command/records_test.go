package command

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/clusterpb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/command/cli"
	"waypoint/errs"
	"waypoint/test/clitest"
)

const (
	deployments = "waypoint.deployment.DeploymentService/"
	jobs        = "waypoint.job.JobService/"
	projects    = "waypoint.project.ProjectService/"
	idA         = "01JNA00000000000000000000A"
	idB         = "01JNB00000000000000000000B"
)

// web is the app that the canned answers are about.
func web() *apppb.Ref {
	return &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}
}

func dataOnM1() []*deploymentpb.Volume { return []*deploymentpb.Volume{{Name: "data", Host: "m1"}} }

type listing struct {
	args   string
	method string
	reply  proto.Message
	want   string
	empty  proto.Message // a reply with nothing in it
	hint   string        // what is printed then
}

func listings() []listing {
	return append(recordListings(), clusterListings()...)
}

func recordListings() []listing {
	return []listing{
		{"project list", projects + "ListProjects", &projectpb.ListProjectsResponse{Projects: []*projectpb.Project{
			{Name: "shop", Version: 2, Apps: []*projectpb.App{{Name: "web"}, {Name: "worker"}}, CreatedAt: clitest.Ago(50 * time.Hour), UpdatedAt: clitest.Ago(3 * time.Minute)},
			{Name: "x", CreatedAt: clitest.Ago(time.Second)},
		}}, `
NAME  APPS         CREATED  CHANGED  GIT
shop  web, worker  2d ago   3m ago   -
x     -            1s ago   -        -
`, &projectpb.ListProjectsResponse{}, "No projects"},
		{"workspace list", projects + "ListWorkspaces", &projectpb.ListWorkspacesResponse{Workspaces: []*projectpb.Workspace{
			{Name: "default", Projects: []string{"shop", "x"}, ActiveAt: clitest.Ago(time.Hour)},
		}}, `
NAME     PROJECTS  ACTIVE  FORK OF
default  shop, x   1h ago  -
`, &projectpb.ListWorkspacesResponse{}, "No workspaces"},
		{"build list", deployments + "ListBuilds", &deploymentpb.ListBuildsResponse{Builds: []*deploymentpb.Build{
			{Id: idB, App: web(), Sequence: 2, Plugin: "exec", Status: deploymentpb.Status_STATUS_FAILED, Error: "make: no rule\nto make", CreatedAt: clitest.Ago(time.Minute)},
			{Id: idA, App: web(), Sequence: 1, Plugin: "exec", Status: deploymentpb.Status_STATUS_SUCCEEDED, ArtifactId: idA, CreatedAt: clitest.Ago(time.Hour), Source: &deploymentpb.Source{Commit: idA + idB, Modified: true}},
		}}, `
BUILD  APP       WORKSPACE  PLUGIN  STATUS     STARTED  COMMIT
#2     shop/web  default    exec    failed     1m ago   -
    ERROR: make: no rule to make
#1     shop/web  default    exec    succeeded  1h ago   01JNA00000 (modified)
    ARTIFACT: 01JNA00000000000000000000A
`, &deploymentpb.ListBuildsResponse{}, "No builds"},
		{"deployment list", deployments + "ListDeployments", &deploymentpb.ListDeploymentsResponse{Deployments: []*deploymentpb.Deployment{
			{Id: idB, App: web(), Sequence: 3, Plugin: "local", Status: deploymentpb.Status_STATUS_RUNNING, Instances: 2, CreatedAt: clitest.Ago(0), Url: "http://web--v3.localhost:9704/"},
			{Id: idA, App: web(), Sequence: 2, Plugin: "local", Status: deploymentpb.Status_STATUS_SUCCEEDED, Instances: 2, CreatedAt: clitest.Ago(time.Hour)},
		}, Serving: []string{idA}}, `
VERSION  APP       WORKSPACE  PLATFORM  STATUS   STARTED   INSTANCES  ID
v3       shop/web  default    local     running  just now  2          00000B
    URL: http://web--v3.localhost:9704/
v2       shop/web  default    local     serving  1h ago    2          00000A
`, &deploymentpb.ListDeploymentsResponse{}, "No deployments"},
		{"release list", deployments + "ListReleases", &deploymentpb.ListReleasesResponse{Releases: []*deploymentpb.Release{
			{Id: idB, App: web(), Sequence: 1, DeploymentSequence: 3, Status: deploymentpb.Status_STATUS_SUCCEEDED, Url: "http://x", CreatedAt: clitest.Ago(time.Minute)},
		}}, `
RELEASE  APP       WORKSPACE  OF  STATUS     STARTED  URL       ERROR
#1       shop/web  default    v3  succeeded  1m ago   http://x  -
`, &deploymentpb.ListReleasesResponse{}, "No releases"},
		{"instance list", deployments + "ListInstances", &deploymentpb.ListInstancesResponse{Instances: []*deploymentpb.Instance{
			{Id: idA, App: web(), DeploymentSequence: 3, State: deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED, NodeId: idB, Host: "h", Machine: "m1", Volumes: dataOnM1(), ChildStarts: 1, StartedAt: clitest.Ago(time.Minute), ChildConfig: []byte("a"), Phase: deploymentpb.Phase_PHASE_READY},
			{Id: idA, App: web(), DeploymentSequence: 3, State: deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED, NodeId: idB, Host: "h", ChildStarts: 1, StartedAt: clitest.Ago(time.Minute), RestartWanted: []byte("b"), Phase: deploymentpb.Phase_PHASE_UNREADY, PhaseReason: "GET /: status 503"},
			{Id: idA, App: web(), DeploymentSequence: 3, State: deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED, NodeId: idB, Host: "h", ChildStarts: 1, StartedAt: clitest.Ago(time.Minute), RestartWanted: []byte("b"), RestartGrant: &deploymentpb.RestartGrant{Starts: 1}},
			{Id: idB, App: web(), DeploymentSequence: 3, State: deploymentpb.InstanceState_INSTANCE_STATE_EXITED, ExitCode: 137, Host: "h", ChildStarts: 2, StartedAt: clitest.Ago(time.Minute)},
		}}, `
ID      APP       WORKSPACE  VERSION  STATE         MACHINE  NODE  HOST  STARTS  CONFIG
00000A  shop/web  default    v3       ready         m1       n2    h     1       current
    STARTED: 1m ago
    VOLUMES: data on m1
00000A  shop/web  default    v3       unready       -        n2    h     1       restart queued
    STARTED: 1m ago
    REASON: GET /: status 503
00000A  shop/web  default    v3       attached      -        n2    h     1       restarting
    STARTED: 1m ago
00000B  shop/web  default    v3       exited (137)  -        -     h     2       -
    STARTED: 1m ago
`, &deploymentpb.ListInstancesResponse{}, "No running instances"},
		{"job list", jobs + "List", &jobpb.ListResponse{Jobs: []*jobpb.Job{
			{Id: idB, Spec: &jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", Workspace: "default"}, State: jobpb.State_STATE_QUEUED, Waiting: "no runner has the label zone=a", CreatedAt: clitest.Ago(time.Second)},
			{Id: idA, Spec: &jobpb.Spec{Operation: jobpb.Operation_OPERATION_BUILD, Project: "shop", App: "web", Workspace: "default"}, State: jobpb.State_STATE_SUCCEEDED, CreatedAt: clitest.Ago(time.Hour), AssignedAt: clitest.Ago(time.Minute), EndedAt: clitest.Ago(50 * time.Second)},
		}}, `
ID                          OPERATION  APP       WORKSPACE  STATE      CREATED  TOOK
01JNB00000000000000000000B  up         shop      default    queued     1s ago   -
    NOTE: no runner has the label zone=a
01JNA00000000000000000000A  build      shop/web  default    succeeded  1h ago   10.0s
`, &jobpb.ListResponse{}, "No jobs"},
		{"status", deployments + "Status", &deploymentpb.StatusResponse{Apps: []*deploymentpb.AppStatus{{
			App: web(), Deployment: &deploymentpb.Deployment{Sequence: 3, Status: deploymentpb.Status_STATUS_SUCCEEDED, CreatedAt: clitest.Ago(time.Minute)},
			Build: &deploymentpb.Build{}, Released: &deploymentpb.Deployment{Sequence: 2}, Release: &deploymentpb.Release{Url: "http://x"},
			Connected: 1, ConnectedOthers: 1, Summary: "1 of 2 instances ready", Machines: []string{"m1", "m2"}, Volumes: dataOnM1(),
		}, {
			App: &apppb.Ref{Project: "shop", App: "worker", Workspace: "default"}, Summary: "nothing deployed",
		}}}, `
   APP          WORKSPACE  DEPLOYMENT  RELEASED  INSTANCES   CHANGED  STATUS
!  shop/web     default    v3          v2        1 +1 other  1m ago   1 of 2 instances ready
    MACHINES: m1, m2
    VOLUMES: data on m1
   shop/worker  default    -           -         0           -        nothing deployed

shop/web: http://x
`, &deploymentpb.StatusResponse{}, "No apps yet"},
	}
}

func clusterListings() []listing {
	return []listing{
		{"operator members", "waypoint.cluster.Cluster/Members", &clusterpb.MembersResponse{Members: []*clusterpb.Member{
			{Node: &clusterpb.Node{Id: idA, Name: "n1", Addr: "10.0.0.1:9701", Build: &versionpb.Build{Release: "0.1.0"}, BootedAt: clitest.Ago(time.Hour)}, Gossip: "alive", Suffrage: "voter", Leader: true},
			{Node: &clusterpb.Node{Id: idB, Name: "n2", Addr: "10.0.0.2:9701", Build: &versionpb.Build{Release: "0.1.0"}, BootedAt: clitest.Ago(time.Minute)}, Gossip: "dead", Suffrage: "nonvoter"},
			{Node: &clusterpb.Node{Id: idB, Name: "n3", Addr: "10.0.0.3:9701", Build: &versionpb.Build{Release: "0.1.0"}, BootedAt: clitest.Ago(time.Minute), DrainedAt: clitest.Ago(time.Second)}, Gossip: "alive", Suffrage: "voter"},
		}}, `
   NAME  ADDRESS        GOSSIP          SUFFRAGE  RELEASE  BOOTED  ID
*  n1    10.0.0.1:9701  alive           voter     0.1.0    1h ago  01JNA00000000000000000000A
   n2    10.0.0.2:9701  dead            nonvoter  0.1.0    1m ago  01JNB00000000000000000000B
   n3    10.0.0.3:9701  alive, drained  voter     0.1.0    1m ago  01JNB00000000000000000000B
`, &clusterpb.MembersResponse{}, "No members"},
		{"operator raft list-peers", "waypoint.cluster.Cluster/RaftPeers", &clusterpb.RaftPeersResponse{Peers: []*clusterpb.Peer{
			{Id: idA, Name: "n1", Addr: "10.0.0.1:9701", Suffrage: "voter", Leader: true, Health: &clusterpb.Health{Responds: true}},
			{Id: idB, Name: "n2", Addr: "10.0.0.2:9701", Suffrage: "voter", LastContactMs: 12,
				Health: &clusterpb.Health{Responds: true, Behind: true, LastContactMs: 12, Lag: 70}},
		}, Term: 2, CommitIndex: 90, AppliedIndex: 89}, `
   NAME  ADDRESS        SUFFRAGE  HEALTH  CONTACT  LAG  ID
*  n1    10.0.0.1:9701  voter     ok      -        -    01JNA00000000000000000000A
   n2    10.0.0.2:9701  voter     behind  12ms     70   01JNB00000000000000000000B

term 2, committed 90, applied 89
`, nil, ""},
		{"runner list", "waypoint.runner.RunnerService/List", &runnerpb.ListResponse{Runners: []*runnerpb.Runner{
			{Id: idA, Name: "build-1", Host: "h", Labels: map[string]string{"zone": "a", "arch": "arm64"}, Slots: 2, SwarmRole: runnerpb.SwarmRole_SWARM_ROLE_MANAGER, State: runnerpb.State_STATE_ATTACHED, NodeId: idB, AttachedAt: clitest.Ago(time.Minute)},
			{Id: idB, Name: "cli@h", Local: true, Host: "h", Slots: 1, State: runnerpb.State_STATE_DETACHED},
		}}, `
NAME     KIND    STATE     HOST  LABELS             SLOTS  SWARM    NODE  ATTACHED  ID
build-1  remote  attached  h     arch=arm64,zone=a  2      manager  n2    1m ago    00000A
cli@h    local   detached  h     -                  1      -        -     -         00000B
`, &runnerpb.ListResponse{}, "No runners"},
		{"token list", "waypoint.auth.Auth/ListTokens", &authpb.ListTokensResponse{Tokens: []*authpb.Token{
			{Id: idA, Kind: authpb.TokenKind_TOKEN_KIND_USER, Subject: "alice", Role: authpb.Role_ROLE_DEVELOPER, Projects: []string{"blog", "shop"}, CreatedAt: clitest.Ago(time.Hour), Description: "laptop"},
			{Id: idB, Kind: authpb.TokenKind_TOKEN_KIND_RUNNER, CreatedAt: clitest.Ago(time.Hour), ExpiresAt: clitest.Ago(-2 * time.Hour)},
			{Id: idB, Kind: authpb.TokenKind_TOKEN_KIND_JOIN, CreatedAt: clitest.Ago(time.Hour), ExpiresAt: clitest.Ago(time.Second)},
			{Id: idB, Kind: authpb.TokenKind_TOKEN_KIND_USER, CreatedAt: clitest.Ago(time.Hour), RevokedAt: clitest.Ago(time.Second)},
		}}, `
ID                          ROLE       SUBJECT  PROJECTS    STATE          CREATED  BY  DESCRIPTION
01JNA00000000000000000000A  developer  alice    blog, shop  valid          1h ago   -   laptop
01JNB00000000000000000000B  runner     -        -           expires in 2h  1h ago   -   -
01JNB00000000000000000000B  join       -        -           expired        1h ago   -   -
01JNB00000000000000000000B  admin      -        all         revoked        1h ago   -   -
`, &authpb.ListTokensResponse{}, "No valid tokens"},
		{"config get -global -show", "waypoint.config.Config/Get", &configpb.GetResponse{Variables: []*configpb.Variable{
			{Scope: &configpb.Scope{}, Name: "A", Value: "1", Version: 1, UpdatedAt: clitest.Ago(time.Minute)},
			{Scope: &configpb.Scope{Project: "shop", App: "web", Workspace: "staging", Deployment: idA}, Name: "A", Value: "two\nlines", Version: 4, UpdatedAt: clitest.Ago(time.Minute)},
			{Scope: &configpb.Scope{}, Name: "B", Value: "one line\n", Version: 1, File: &configpb.File{Path: "/etc/b", Mode: 0o600}},
			{Scope: &configpb.Scope{}, Name: "C", Value: "two\nlines\n", Version: 1, File: &configpb.File{Path: "/etc/c", Mode: 0o640, Owner: "app:app"}},
			{Scope: &configpb.Scope{}, Name: "D", Value: strings.Repeat("x", 2048), Version: 1, File: &configpb.File{Path: "/d", Mode: 0o4}},
		}}, `
NAME  FOR                  TARGET               FROM          VERSION  CHANGED  VALUE
A     all projects         environment          set           1        1m ago   1
A     shop/web in staging  environment          waypoint.hcl  4        1m ago   (2 lines)
    two
    lines
B     all projects         /etc/b 0600          set           1        -        one line
C     all projects         /etc/c 0640 app:app  set           1        -        (10 B)
D     all projects         /d 0004              set           1        -        (2 KiB)
`, &configpb.GetResponse{}, "No variables for all projects"},
	}
}

func TestListsAreAlignedTables(t *testing.T) {
	for _, l := range listings() {
		w := newTestEnv(t)
		// Lists show nodes by name.
		w.Cluster.Answer("waypoint.cluster.Cluster/Members", &clusterpb.MembersResponse{Members: []*clusterpb.Member{{Node: &clusterpb.Node{Id: idB, Name: "n2"}}}})
		w.Cluster.Answer(l.method, l.reply)
		w.Prints(l.want, strings.Fields(l.args)...)
		for _, line := range strings.Split(l.want, "\n") {
			if len(line) > 100 {
				t.Errorf("%s prints a line of %d characters: %s", l.args, len(line), line)
			}
		}
	}
}

func TestListJSONIsTheReply(t *testing.T) {
	for _, l := range listings() {
		w := newTestEnv(t)
		w.Cluster.Answer(l.method, l.reply)
		code, stdout, stderr := w.Run(append(strings.Fields(l.args), "-json")...)
		if code != 0 || !json.Valid([]byte(stdout)) || !strings.HasPrefix(stdout, "{\n  \"") {
			t.Errorf("waypoint %s -json: exit code %d\n%s%s", l.args, code, stdout, stderr)
		}
	}
}

func TestEmptyListPrintsHint(t *testing.T) {
	for _, l := range listings() {
		if l.empty == nil {
			continue
		}
		w := newTestEnv(t)
		w.Cluster.Answer(l.method, l.empty)
		code, stdout, _ := w.Run(strings.Fields(l.args)...)
		if code != 0 || !strings.Contains(stdout, l.hint) || strings.Count(stdout, "\n") != 1 {
			t.Errorf("waypoint %s: exit code %d\n%s", l.args, code, stdout)
		}
	}
}

func TestListReturnsErrorOfCluster(t *testing.T) {
	for _, l := range listings() {
		w := newTestEnv(t)
		w.Cluster.Refuse(l.method, errs.Unavailable, "no leader; try again")
		w.Fails(cli.ExitFailure, "no leader; try again", strings.Fields(l.args)...)
	}
}

func TestListsFilterByProjectOfDirectory(t *testing.T) {
	w := newTestEnv(t)
	w.Cluster.Answer(deployments+"ListBuilds", &deploymentpb.ListBuildsResponse{})
	filter := func() *apppb.Ref {
		return w.Cluster.Request(deployments + "ListBuilds").(*deploymentpb.ListBuildsRequest).GetApp()
	}
	for _, c := range []struct {
		args []string
		want *apppb.Ref
	}{
		{nil, &apppb.Ref{}},
		{[]string{"-p=other", "-app=api"}, &apppb.Ref{Project: "other", App: "api"}},
		{[]string{"-w", "staging"}, &apppb.Ref{Workspace: "staging"}},
	} {
		w.Succeeds(append([]string{"build", "list"}, c.args...)...)
		if !proto.Equal(filter(), c.want) {
			t.Errorf("build list %v asks for %v, want %v", c.args, filter(), c.want)
		}
	}
	w.WriteProject("shop", "web", "worker")
	for _, args := range [][]string{{"build", "list"}, {"build", "list", "-p=" + w.Dir}, {"build", "list", "-p=./"}} {
		w.Succeeds(args...)
		if want := (&apppb.Ref{Project: "shop"}); !proto.Equal(filter(), want) {
			t.Errorf("waypoint %v asks for %v, want %v", args, filter(), want)
		}
	}
}

func TestDeploymentFlagTakesVersionOrID(t *testing.T) {
	w := newTestEnv(t)
	w.WriteProject("shop", "web")
	w.Cluster.Answer(deployments+"ListDeployments", &deploymentpb.ListDeploymentsResponse{Deployments: []*deploymentpb.Deployment{
		{Id: idB, App: web(), Sequence: 3}, {Id: idA, App: web(), Sequence: 2},
	}})
	w.Cluster.Answer(deployments+"ListInstances", &deploymentpb.ListInstancesResponse{})
	for text, want := range map[string]string{"v2": idA, "V3": idB, idA: idA, "00000b": idB} {
		w.Succeeds("instance", "list", "-deployment="+text)
		if got := w.Cluster.Request(deployments + "ListInstances").(*deploymentpb.ListInstancesRequest).GetDeploymentId(); got != want {
			t.Errorf("%s is taken for %s, want %s", text, got, want)
		}
	}
	w.Fails(cli.ExitFailure, "no deployment v9 of shop", "instance", "list", "-deployment=v9")
}
