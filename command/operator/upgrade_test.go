package operator_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/api/machinepb"
	"waypoint/api/versionpb"
	"waypoint/command/cli"
	"waypoint/errs"
	"waypoint/test/clitest"
)

const (
	clusterAPI = "waypoint.cluster.Cluster/"
	newRelease = `{"release": "6.0.0", "previous": "5.1", "ranges": {"api": {"min": 5, "current": 6},
		"entrypoint": {"min": 3, "current": 4}, "node": {"min": 2, "current": 3}}}`
)

func builtAs(release string, low, high uint32) *versionpb.Build {
	r := &versionpb.Range{Min: low, Current: high}
	return &versionpb.Build{Release: release, Ranges: &versionpb.Ranges{Api: r, Entrypoint: r, Node: r}}
}

// example is the cluster of the compatibility promise's worked example.
func example() *clusterpb.ComponentsResponse {
	member := func(name string, leader bool) *clusterpb.Member {
		return &clusterpb.Member{Node: &clusterpb.Node{Id: "id-" + name, Name: name, Addr: name + ":9701", Build: builtAs("5.1.0", 1, 2)}, Suffrage: "voter", Leader: leader}
	}
	return &clusterpb.ComponentsResponse{
		Members: []*clusterpb.Member{member("n1", true), member("n2", false)},
		Runners: []*clusterpb.Runners{{Name: "build-1", Connected: 1, Build: builtAs("6.0.0", 5, 6)}},
		Instances: []*clusterpb.Instances{
			{App: web(), DeploymentSequence: 4, Connected: 3, Build: builtAs("4.1.0", 1, 3)},
			{App: web(), DeploymentSequence: 3, Connected: 1, Disconnected: 1, Build: builtAs("3.3.0", 1, 2)},
		},
		CommandLines: []*clusterpb.CommandLine{{User: "ann", Program: "waypoint", Build: builtAs("5.3.2", 4, 5)}},
		CallRecords:  []*clusterpb.CallRecord{{NodeId: "id-n1", Since: clitest.Ago(3 * time.Hour)}, {NodeId: "id-n2", Since: clitest.Ago(24 * time.Hour)}},
	}
}

func TestUpgradeCheckAnswersAndListsEverything(t *testing.T) {
	w := newTestEnv(t)
	w.Cluster.Answer(clusterAPI+"Components", example())
	args := []string{"operator", "upgrade", "check", "-target=" + w.WriteFile("version.json", newRelease)}
	code, stdout, stderr := w.Run(args...)
	want := `Not safe yet: 2 entrypoints of shop/web v3 must be redeployed first.

   COMPONENT     NAME         COUNT  RELEASE  SPEAKS          VERDICT
!  entrypoint    shop/web v3  2      3.3.0    entrypoint 1-2  redeploy first
   server        n1           1      5.1.0    node 1-2        upgrade
   server        n2           1      5.1.0    node 1-2        upgrade
   entrypoint    shop/web v4  3      4.1.0    entrypoint 1-3  redeploy after
   command line  ann          1      5.3.2    api 4-5         upgrade after
   runner        build-1      1      6.0.0    api 5-6         may stay

Servers cannot skip a release: 6.0.0 upgrades from 5.1.
Command lines are recorded since: n1 3h ago, n2 24h ago.
`
	if code != cli.ExitFailure || stdout != want || stderr != "" {
		t.Errorf("exit code %d\n%s%s\nwant:\n%s", code, stdout, stderr, want)
	}
	code, stdout, _ = w.Run(append(args, "-json")...)
	var got struct {
		Result, Answer string
		Components     []struct{ Name, Action string }
	}
	if err := json.Unmarshal([]byte(stdout), &got); err != nil || code != cli.ExitFailure || got.Result != "unsafe" || len(got.Components) != 6 || got.Components[0].Action != "first" {
		t.Errorf("exit code %d, %v: %+v", code, err, got)
	}
}

func TestUpgradeCheckFitsIntoTheScreen(t *testing.T) {
	w := newTestEnv(t)
	reply := example()
	long := web()
	long.Project, long.App, long.Workspace = strings.Repeat("p", 60), strings.Repeat("ä", 60), "staging"
	reply.Instances = append(reply.Instances, &clusterpb.Instances{App: long, DeploymentSequence: 12345, Connected: 99999, Build: builtAs("10.20.30-rc.40+build", 10, 20)})
	reply.CommandLines[0].Build.Ranges.Api = nil
	reply.CallRecords[0].Error = "it does not respond"
	w.Cluster.Answer(clusterAPI+"Components", reply)
	stdout, _ := w.Exits(cli.ExitFailure, "operator", "upgrade", "check", "-target="+w.WriteFile("version.json", newRelease))
	for _, line := range strings.Split(stdout, "\n") {
		if n := len([]rune(line)); n > reportWidth && strings.Contains(line, " ") {
			t.Errorf("a line of %d characters: %s", n, line)
		}
	}
}

func TestUpgradeCheckExitCodes(t *testing.T) {
	w := newTestEnv(t)
	target := "-target=" + w.WriteFile("version.json", newRelease)
	reply := example()
	reply.Instances = reply.Instances[:1]
	w.Cluster.Answer(clusterAPI+"Components", reply)
	if code, stdout, _ := w.Run("operator", "upgrade", "check", target); code != cli.ExitSuccess || !strings.HasPrefix(stdout, "Safe: 2 servers") {
		t.Errorf("exit code %d\n%s", code, stdout)
	}
	silent := proto.CloneOf(reply)
	silent.CallRecords[1] = &clusterpb.CallRecord{NodeId: "id-n2", Error: "it does not respond"}
	w.Cluster.Answer(clusterAPI+"Components", silent)
	for _, name := range []string{"check", "plan"} {
		if code, stdout, stderr := w.Run("operator", "upgrade", name, target); code != exitUnclear || !strings.Contains(stdout+stderr, "server n2 did not say") {
			t.Errorf("%s: exit code %d\n%s%s", name, code, stdout, stderr)
		}
	}
	w.Cluster.Refuse(clusterAPI+"Components", errs.Unavailable, "no quorum")
	w.Fails(exitUnclear, "no quorum", "operator", "upgrade", "check", target)
}

func TestUpgradePlanListsTheStepsOfEachServer(t *testing.T) {
	w := newTestEnv(t)
	target := "-target=" + w.WriteFile("version.json", newRelease)
	w.Cluster.Answer(clusterAPI+"Components", example())
	w.Fails(cli.ExitFailure, "2 entrypoints of shop/web v3 must be redeployed first", "operator", "upgrade", "plan", target)
	reply := example()
	reply.Instances = reply.Instances[:1]
	w.Cluster.Answer(clusterAPI+"Components", reply)
	w.Prints(`
Safe: 2 servers can be upgraded to 6.0.0, one at a time.
With fewer than three voters there is no quorum while one restarts: writes and new jobs wait
meanwhile.

1. n2 (follower, n2:9701, release 5.1.0)
     waypoint operator upgrade drain n2
     # on its host: install 6.0.0 and restart the server
     waypoint operator members   # go on when n2 is alive and runs 6.0.0

2. n1 (leader, n1:9701, release 5.1.0)
     waypoint operator raft transfer-leader
     waypoint operator upgrade drain n1
     # on its host: install 6.0.0 and restart the server
     waypoint operator members   # go on when n1 is alive and runs 6.0.0

Afterwards, when it suits you, upgrade:
  entrypoint shop/web v4 (release 4.1.0)
  command line ann (release 5.3.2)
`, "operator", "upgrade", "plan", target)
}

// answerNodeDrain makes the cluster answer DrainStatus with these, the last one forever.
func answerNodeDrain(w *clitest.Fixture, answers ...*clusterpb.DrainStatusResponse) {
	node := &clusterpb.Node{Id: idB, Name: "n2", DrainedAt: clitest.Ago(time.Minute)}
	w.Cluster.Answer(clusterAPI+"Drain", &clusterpb.DrainResponse{Node: node})
	next := 0
	w.Cluster.Answers[clusterAPI+"DrainStatus"] = func(context.Context, proto.Message) (proto.Message, error) {
		answer := proto.CloneOf(answers[min(next, len(answers)-1)])
		next++
		if answer.Node == nil {
			answer.Node = node
		}
		return answer, nil
	}
}

func TestDrainWaitsUntilTheNodeCanBeStopped(t *testing.T) {
	t.Parallel()
	w := newTestEnv(t)
	answerNodeDrain(w,
		&clusterpb.DrainStatusResponse{Leader: true, Instances: 2, Runners: 1, Voters: 3, Ready: 1, Needed: 2,
			Connected: []*clusterpb.Instances{{App: web(), DeploymentSequence: 3}}},
		&clusterpb.DrainStatusResponse{Instances: 1, Voters: 3, Ready: 2, Needed: 2},
		&clusterpb.DrainStatusResponse{Voters: 3, Ready: 2, Needed: 2, SafeToStop: true,
			Streams: []*clusterpb.UserStream{{User: "ann", Method: "/waypoint.logs.Logs/Stream", OpenedAt: clitest.Ago(0)}}},
	)
	w.Prints(`
Waiting: it is the leader, 2 instances of shop/web v3 connected, 1 runner connected, 1 other voter ready, 2 needed
Waiting: 1 instance connected
Node n2 can be stopped now. It stays drained until it restarts.
Still connected, and continues through another node: log reader of ann
`, "operator", "upgrade", "drain", "n2")
}

func TestDrainOfAServerSaysWhatItsMachineStillRuns(t *testing.T) {
	w := newTestEnv(t)
	answerNodeDrain(w, &clusterpb.DrainStatusResponse{Voters: 3, Ready: 2, Needed: 2, SafeToStop: true})
	w.Cluster.Answer("waypoint.machine.MachineService/List", &machinepb.ListResponse{Machines: []*machinepb.Status{{
		Machine: &machinepb.Machine{Name: "b", Server: "n2"}, Registered: true,
		Workloads: []*machinepb.Workload{{App: web(), Instances: 2}, {App: &apppb.Ref{Project: "shop", App: "db"}, Instances: 1, Role: "primary"}},
	}}})
	w.Prints(`
Node n2 can be stopped now. It stays drained until it restarts.
This is only the server: machine b still runs the primary of shop/db and 2 instances. Before you switch it off, run "waypoint machine drain b".
`, "operator", "upgrade", "drain", "n2")
}

func TestDrainSaysWhyANodeCannotBeStopped(t *testing.T) {
	w := newTestEnv(t)
	answerNodeDrain(w, &clusterpb.DrainStatusResponse{Voters: 2, Ready: 1, Needed: 2})
	w.Fails(cli.ExitFailure, "without it the cluster has no quorum (1 of 2 voters, 2 needed)", "operator", "upgrade", "drain", "n2")
	answerNodeDrain(w, &clusterpb.DrainStatusResponse{Node: &clusterpb.Node{Id: idB, Name: "n2"}})
	w.Fails(cli.ExitFailure, "node n2 is no longer drained", "operator", "upgrade", "drain", "n2")
	w.Cluster.Refuse(clusterAPI+"Drain", errs.Conflict, "node n1 is drained")
	w.Fails(cli.ExitFailure, "drain node n2: node n1 is drained", "operator", "upgrade", "drain", "n2")
	w.Cluster.Answer(clusterAPI+"Drain", &clusterpb.DrainResponse{Node: &clusterpb.Node{Name: "n2"}})
	w.Prints("Node n2 is no longer drained.\n", "operator", "upgrade", "drain", "-cancel", "n2")
}

func TestTransferLeaderSaysWhoLeads(t *testing.T) {
	w := newTestEnv(t)
	n1, n2 := &clusterpb.Node{Id: idA, Name: "n1"}, &clusterpb.Node{Id: idB, Name: "n2"}
	w.Cluster.Answer(clusterAPI+"TransferLeader", &clusterpb.TransferLeaderResponse{Leader: n2, Former: n1})
	w.Prints("Node n2 is the leader now. Before, it was n1.\n", "operator", "raft", "transfer-leader", "n2")
	if got := w.Cluster.Request(clusterAPI + "TransferLeader").(*clusterpb.TransferLeaderRequest).GetNode(); got != "n2" {
		t.Errorf("asked for %q", got)
	}
	w.Cluster.Answer(clusterAPI+"TransferLeader", &clusterpb.TransferLeaderResponse{Leader: n2, Former: n2})
	w.Prints("Node n2 is the leader already.\n", "operator", "raft", "transfer-leader")
	w.Fails(cli.ExitUsage, `unexpected argument "n3"`, "operator", "raft", "transfer-leader", "n2", "n3")
}
