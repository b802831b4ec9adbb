package operator_test

import (
	"testing"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/test/clitest"
)

func TestMembersShowTheirArchives(t *testing.T) {
	w := newTestEnv(t)
	w.Cluster.Answer("waypoint.cluster.Cluster/Members", &clusterpb.MembersResponse{Members: []*clusterpb.Member{
		{Node: &clusterpb.Node{Id: idA, Name: "n1", Addr: "10.0.0.1:9701"}, Gossip: "alive", Suffrage: "voter", Archives: &clusterpb.ArchiveStatus{CompletedAt: clitest.Ago(time.Minute)}},
		{Node: &clusterpb.Node{Id: idB, Name: "n2", Addr: "10.0.0.2:9701"}, Gossip: "alive", Suffrage: "voter", Archives: &clusterpb.ArchiveStatus{Error: "the disk is full"}},
	}})
	w.Prints(`
   NAME  ADDRESS        GOSSIP  SUFFRAGE  HEALTH  CONTACT  LAG  ARCHIVE  ID
   n1    10.0.0.1:9701  alive   voter     -       -        -    1m ago   01JNA00000000000000000000A
   n2    10.0.0.2:9701  alive   voter     -       -        -    -        01JNB00000000000000000000B

Archiving fails on n2: the disk is full
`, "operator", "members")
}
