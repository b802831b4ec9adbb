package operator_test

import (
	"testing"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/versionpb"
	"waypoint/test/clitest"
)

func TestMembersShowTheirArchives(t *testing.T) {
	w := newTestEnv(t)
	w.Cluster.Answer("waypoint.cluster.Cluster/Members", &clusterpb.MembersResponse{Members: []*clusterpb.Member{
		{Node: &clusterpb.Node{Id: idA, Name: "n1", Addr: "10.0.0.1:9701"}, Gossip: "alive", Suffrage: "voter", Archives: &clusterpb.ArchiveStatus{CompletedAt: clitest.Ago(time.Minute)}},
		{Node: &clusterpb.Node{Id: idB, Name: "n2", Addr: "10.0.0.2:9701"}, Gossip: "alive", Suffrage: "voter", Archives: &clusterpb.ArchiveStatus{Error: "the disk is full"}},
	}})
	w.Prints(`
   NAME  ADDRESS        GOSSIP  SUFFRAGE  RELEASE  BOOTED  ARCHIVE  ID
   n1    10.0.0.1:9701  alive   voter     -        -       1m ago   01JNA00000000000000000000A
   n2    10.0.0.2:9701  alive   voter     -        -       -        01JNB00000000000000000000B

Archiving fails on n2: the disk is full
`, "operator", "members")
}

func TestMembersShowTheLeadersViewAndKeepOneLineEach(t *testing.T) {
	w := newTestEnv(t)
	member := func(id, name string, health *clusterpb.Health) *clusterpb.Member {
		node := &clusterpb.Node{Id: id, Name: name, Addr: "192.168.10.1:9701",
			Build: &versionpb.Build{Release: "0.7.0"}, BootedAt: clitest.Ago(time.Hour)}
		return &clusterpb.Member{Node: node, Gossip: "alive", Suffrage: "voter", Leader: name == "n1", Health: health,
			Archives: &clusterpb.ArchiveStatus{CompletedAt: clitest.Ago(time.Minute)}}
	}
	w.Cluster.Answer("waypoint.cluster.Cluster/Members", &clusterpb.MembersResponse{FailureTolerance: new(int32(0)),
		Members: []*clusterpb.Member{
			member(idA, "n1", &clusterpb.Health{Responds: true}),
			member(idB, "n2", &clusterpb.Health{LastContactMs: 42000, Lag: 7}),
		}})

	w.Prints(`
   NAME  ADDRESS            GOSSIP  SUFFRAGE  RELEASE  BOOTED  ARCHIVE  ID
*  n1    192.168.10.1:9701  alive   voter     0.7.0    1h ago  1m ago   01JNA00000000000000000000A
   n2    192.168.10.1:9701  alive   voter     0.7.0    1h ago  1m ago   01JNB00000000000000000000B

NAME  HEALTH  CONTACT  LAG
n1    ok      -        -
n2    silent  42s      7

No voting server may fail: the cluster would lose its quorum.
`, "operator", "members")
}
