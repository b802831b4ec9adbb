package cluster

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/nodepb"
	"waypoint/cluster/membership"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

// remove asks m to remove another node.
func (m *member) remove(nodeID string, force bool) error {
	m.t.Helper()
	_, err := m.Membership.Removal.RemoveNode(m.t.Context(), &nodepb.RemoveNodeRequest{RequestId: ids.New(), TokenId: m.userToken(), NodeId: nodeID, Force: force})
	return err
}

// endsRemoved waits until a node stops because it was removed.
func (m *member) endsRemoved() {
	m.t.Helper()
	select {
	case err := <-m.ended:
		m.ended <- err
		if !errors.Is(err, membership.ErrRemoved) || !strings.Contains(err.Error(), "server join-token") {
			m.t.Errorf("%s ended with %v", m.cfg.Name, err)
		}
	case <-time.After(2 * patience):
		m.t.Fatalf("%s does not find out that it was removed", m.cfg.Name)
	}
}

// configured are the names of Raft's servers as m sees them.
func (m *member) configured() (names []string) {
	for _, s := range m.Consensus.Replica.Servers() {
		names = append(names, m.cfg.Store.Read().Node(string(s.ID)).GetName())
	}
	slices.Sort(names)
	return names
}

func TestADeadNodeIsReplacedByOneOfTheSameName(t *testing.T) {
	t.Parallel()
	all := three(t)
	lead, rest := leader(t, all)
	dead, alive := rest[0], rest[1]
	dead.crash()
	must.NoError(t, alive.remove(dead.Self.GetId(), false)) // through a follower
	for _, m := range []*member{lead, alive} {
		wait.For(t, patience, m.cfg.Name+" to know two members", func() bool {
			return len(m.Membership.Roster.Members()) == 2 && len(m.configured()) == 2
		})
	}
	fresh := lead.join(dead.cfg.Name)
	voters(t, []*member{lead, alive, fresh}, 3)
	dead.again().endsRemoved()
	lead.apply("after")
}

func TestALeaderTransfersLeadershipBeforeItIsRemoved(t *testing.T) {
	t.Parallel()
	all := three(t)
	lead, rest := leader(t, all)
	must.NoError(t, lead.remove(lead.Self.GetId(), false))
	lead.endsRemoved()
	voters(t, rest, 2)
	rest[0].apply("after")
}

func TestARetriedRemovalGetsTheSameAnswer(t *testing.T) {
	t.Parallel()
	all := three(t)
	lead, rest := leader(t, all)
	request, id := ids.New(), rest[0].Self.GetId()
	rest[0].crash()
	req := &nodepb.RemoveNodeRequest{RequestId: request, TokenId: lead.userToken(), NodeId: id}
	first, err := lead.Membership.Removal.RemoveNode(t.Context(), req)
	must.NoError(t, err)
	again, err := rest[1].Membership.Removal.RemoveNode(t.Context(), req)
	if err != nil || again < first {
		t.Errorf("the second time: index %d after %d, %v", again, first, err)
	}
	if err := lead.remove(ids.New(), false); err != nil {
		t.Errorf("a node that never was: %v", err)
	}
}

func TestARemovalThatWouldLoseTheQuorumNeedsForce(t *testing.T) {
	t.Parallel()
	all := three(t)
	lead, rest := leader(t, all)
	rest[0].crash()
	wait.For(t, patience, "the leader to miss it", func() bool { return !lead.Consensus.Replica.InContact(rest[0].Self.GetId(), time.Now()) })
	if err := lead.remove(rest[1].Self.GetId(), false); !errs.Is(err, errs.Conflict) || !strings.Contains(err.Error(), "1 of 2 voters up, 2 needed") {
		t.Errorf("remove one of the two that are left: %v", err)
	}
	if err := rest[1].remove(lead.Self.GetId(), false); !errs.Is(err, errs.Conflict) {
		t.Errorf("remove the leader: %v", err)
	}
	lead.apply("between")
	if n := len(lead.configured()); n != 3 {
		t.Fatalf("%d servers are left", n)
	}

	done := make(chan error, 1)
	go func() { done <- lead.remove(rest[1].Self.GetId(), true) }()
	wait.For(t, patience, "the leader to begin", func() bool { return len(lead.configured()) == 2 })
	back := rest[0].again()
	if err := <-done; err != nil {
		t.Fatalf("with force, once the other is back: %v", err)
	}
	voters(t, []*member{lead, back}, 2)
	rest[1].endsRemoved()
}

func TestTheOnlyVoterCannotBeRemoved(t *testing.T) {
	t.Parallel()
	a := first(t, "a")
	for _, force := range []bool{false, true} {
		if err := a.remove(a.Self.GetId(), force); !errs.Is(err, errs.Conflict) || !strings.Contains(err.Error(), "only voter") {
			t.Errorf("force %v: %v", force, err)
		}
	}
	a.apply("after")
}
