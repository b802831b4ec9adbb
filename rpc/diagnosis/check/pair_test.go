package check

import (
	"testing"

	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
)

func TestTheFirstOfTwoMachinesCanBeDrainedButNotLost(t *testing.T) {
	c := healthy("a", "b")
	c.Databases = nil
	c.SwarmManagers = 1
	c.Machines[0].Server.PassesVote = true
	second := c.Machines[1]
	second.Server.Voter = false
	second.Server.StandsBy = true
	second.Runner.SwarmRole = runnerpb.SwarmRole_SWARM_ROLE_WORKER

	result := Run(c)
	if got := result.GetSummary(); got != "Not every machine can fail safely: something stops without a." {
		t.Errorf("the summary is %q", got)
	}
	if blockers := Blockers(result, "a", machinepb.Drain_REASON_REBOOT); len(blockers) > 0 {
		t.Errorf("the drain is refused: %v", blockers)
	}
	second.Server.Responds = false
	blockers := Blockers(Run(c), "a", machinepb.Drain_REASON_REBOOT)
	if len(blockers) == 0 || blockers[0].GetKind() != ServerQuorum {
		t.Errorf("without a server that takes the vote, the blockers are %v", blockers)
	}
}
