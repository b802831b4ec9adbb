package docker

import (
	"strings"
	"testing"

	"waypoint/errs"
	"waypoint/runner/swarm"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func TestSwarm(t *testing.T) {
	dockerd.Need(t)
	var s swarm.Docker
	look := func() *swarm.State {
		t.Helper()
		found, err := s.State(t.Context())
		must.NoError(t, err)
		return found
	}
	if found := look(); !found.Inactive || found.Manager {
		t.Fatalf("the engine begins with %+v", found)
	}
	addr := dockerd.Addr(t)
	if err := s.Join(t.Context(), addr, []string{addr + ":1"}, "SWMTKN-1-none"); !errs.Is(err, errs.Unavailable) {
		t.Errorf("joined nothing: %v", err)
	}
	if found := look(); !found.Inactive {
		t.Fatalf("after it could not join, the engine has %+v", found)
	}
	t.Cleanup(func() { dockerd.Docker(t, "swarm", "leave", "--force") })
	must.NoError(t, s.Init(t.Context(), addr))
	found := look()
	if !found.Manager || found.Inactive || found.Starting || found.Problem != "" || found.ID == "" ||
		strings.Join(found.Managers, " ") != addr+":2377" || found.JoinToken != dockerd.Docker(t, "swarm", "join-token", "--quiet", "worker") {
		t.Errorf("the swarm is %+v", found)
	}
	if len(found.Nodes) != 1 || !found.Nodes[0].Manager || !found.Nodes[0].Ready {
		t.Errorf("its nodes are %+v", found.Nodes)
	}
	if err := s.SetManager(t.Context(), found.Nodes[0].ID, false); err == nil || look().ID != found.ID {
		t.Errorf("demoted the only manager: %v", err)
	}
}
