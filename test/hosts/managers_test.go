//go:build hosts

package hosts

import (
	"fmt"
	"testing"
	"time"

	"waypoint/api/clusterpb"
)

func TestAWorkerBecomesAManagerWithoutTheMachineThatItHasJoined(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	l.Add(Ready, "d")
	wantAll(t, l.Waypoint("machine", "add", "root@d"), "d: restarted Docker")

	// An engine joins through the manager with the lowest address.
	l.Waypoint("machine", "remove", "a", approve)

	// Of two servers, only the voter manages the swarm.
	var cluster clusterpb.MembersResponse
	readJSON(l, &cluster, "operator", "members")
	manager := l.Machine(clusterpb.OnlyVoter(cluster.GetMembers()).GetNode().GetName())
	manager.Run("docker node promote d")
	l.Until(time.Minute, func() error {
		status, err := manager.Try(`docker node ls --filter name=d --format '{{.ManagerStatus}}'`)
		if err == nil && status != "Reachable" {
			err = fmt.Errorf("as a manager, d is %q", status)
		}
		return err
	})
}

func TestTheSwarmsLeaderGivesUpItsConnectionToALostManager(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	leader := l.Machine(swarmLeader(l))
	lost := without([]string{"a", "b", "c"}, []string{leader.Name})[0]
	addr := leader.Run("docker node inspect --format '{{.ManagerStatus.Addr}}' " + lost)
	listConnections := "ss --no-header --tcp --numeric state established dst " + addr
	if leader.Run(listConnections) == "" {
		t.Fatalf("the leader has no connection to %s", addr)
	}

	l.PowerOff(lost)
	l.Until(time.Minute, func() error {
		connections, err := leader.Try(listConnections)
		if err == nil && connections != "" {
			err = fmt.Errorf("the leader still has:\n%s", connections)
		}
		return err
	})

	l.PowerOn(lost)
	booted := time.Now()
	swarmLeader(l)
	t.Logf("the swarm is whole %s after the boot", time.Since(booted).Round(time.Second))
}
