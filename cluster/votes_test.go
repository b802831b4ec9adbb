package cluster

import (
	"testing"

	"waypoint/api/authpb"
	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

func (m *member) applyAsUser(tokenID string, kind commandpb.Kind) {
	m.t.Helper()
	_, err := m.Consensus.Apply(m.t.Context(), &commandpb.Command{RequestId: ids.New(), TokenId: tokenID, Kind: kind})
	must.NoError(m.t, err)
}

func (m *member) awaitOnlyVote() {
	m.t.Helper()
	wait.For(m.t, patience, m.cfg.Name+" to have the only vote", func() bool {
		return clusterpb.OnlyVoter(m.Membership.Roster.Members()).GetSelf()
	})
}

func TestOneOfTwoServersVotesOnceThereAreMachines(t *testing.T) {
	t.Parallel()
	a := first(t, "a")
	admin := a.userToken()
	both := []*member{a, a.join("b")}
	voters(t, both, 2)

	a.applyAsUser(admin, &commandpb.Command_MachineRegister{MachineRegister: &commandpb.MachineRegister{
		Machine: &machinepb.Machine{Name: "a", SystemId: "a", Addr: "192.0.2.1", Server: "a"},
		Token:   &authpb.Token{Id: ids.New()},
	}})
	voters(t, both, 1)

	drained, rest := leader(t, both)
	successor := rest[0]
	drained.applyAsUser(admin, &commandpb.Command_NodeDrain{NodeDrain: &commandpb.NodeDrain{Id: drained.Self.GetId()}})
	successor.awaitOnlyVote()
	drained.crash()
	successor.apply("alone")

	returned := drained.again().ready()
	returned.reads("alone")
	voters(t, []*member{returned, successor, successor.join("c")}, 3)
}
