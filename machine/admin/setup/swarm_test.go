package setup

import (
	"strings"
	"testing"

	"waypoint/api/runnerpb"
)

func TestALackOfManagersNamesTheOtherMachines(t *testing.T) {
	text := describeLackOfManagers([]*runnerpb.Runner{
		{Host: "b", SwarmRole: runnerpb.SwarmRole_SWARM_ROLE_MANAGER},
		{Host: "e", SwarmRole: runnerpb.SwarmRole_SWARM_ROLE_WORKER},
		{Host: "c", SwarmRole: runnerpb.SwarmRole_SWARM_ROLE_MANAGER},
		{Host: "d", SwarmRole: runnerpb.SwarmRole_SWARM_ROLE_NONE},
	}, 3)
	if !strings.Contains(text, "only 2 of 3 managers") || !strings.HasSuffix(text, "the jobs of d, e") {
		t.Errorf("the warning is %q", text)
	}
}
