package cluster

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/nodepb"
	"waypoint/cluster/datadir"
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

func TestARemovalRightAfterTheCrashOfAnotherVoterIsRefused(t *testing.T) {
	t.Parallel()
	lead, rest := leader(t, three(t))
	rest[0].crash()

	// A new leader refuses only for the time being, and the removal then asks again.
	if err := lead.remove(rest[1].Self.GetId(), false); !errs.Is(err, errs.Conflict) {
		t.Errorf("the removal of the second of three voters = %v, want a conflict", err)
	}
	lead.apply("after")
}

func TestASuccessorGetsTheVoteOfADeadNodeThatIsStillAMember(t *testing.T) {
	t.Parallel()
	lead, rest := leader(t, three(t))
	dead, alive := rest[0], rest[1]
	dead.crash()
	fresh := lead.join("d")

	wait.For(t, patience, "the successor to vote instead of the dead node", func() bool {
		votes := map[string]bool{}
		for _, p := range lead.Membership.Roster.Members() {
			votes[p.GetNode().GetId()] = p.GetSuffrage() == "voter"
		}
		return votes[fresh.Self.GetId()] && !votes[dead.Self.GetId()]
	})
	alive.crash()
	lead.apply("after the second failure")
}

// The snapshot, with which a node starts, has members that were replaced while the node still ran.
func TestTheMembersOfTheLastRunCountUntilTheStateHasCaughtUp(t *testing.T) {
	t.Parallel()
	all := three(t)
	old := all[0]
	old.apply("before")
	old.reads("before")
	must.NoError(t, old.Consensus.Replica.Raft.Snapshot().Error())
	fresh := []*member{old, old.join("d"), old.join("e")}
	voters(t, fresh, 5)
	for _, m := range all[1:] {
		must.NoError(t, old.remove(m.Self.GetId(), false))
		m.stop()
	}
	want := []string{fresh[1].Self.GetId(), fresh[2].Self.GetId()}
	slices.Sort(want)
	wait.For(t, patience, "the members to be saved", func() bool { return slices.Equal(old.savedMembers(), want) })
	handOver(t, fresh[1], fresh...)
	old.crash()
	must.NoError(t, fresh[1].remove(old.Self.GetId(), false))

	back := old.again()
	back.endsRemoved()
	if got := back.savedMembers(); !slices.Equal(got, want) {
		t.Errorf("the next start would look for %q, want %q", got, want)
	}
}

// savedMembers returns the sorted ids of the others in the data directory.
func (m *member) savedMembers() (ids []string) {
	m.t.Helper()
	text, err := os.ReadFile(filepath.Join(m.cfg.DataDir, "addresses.json"))
	must.NoError(m.t, err)
	var saved datadir.Addresses
	must.NoError(m.t, json.Unmarshal(text, &saved))
	for _, p := range saved.Peers {
		ids = append(ids, p.ID)
	}
	slices.Sort(ids)
	return ids
}

func TestARemovedNodeLearnsItFromTheSuccessorOfAMember(t *testing.T) {
	t.Parallel()
	lead, rest := leader(t, three(t))
	rest[0].crash()
	for _, m := range rest {
		must.NoError(t, lead.remove(m.Self.GetId(), false))
		m.stop()
	}
	cfg := config(t, "successor")
	cfg.ListenAddr = rest[1].Self.GetAddr()
	must.NoError(t, Join(t.Context(), cfg, lead.joinToken(0)))
	successor := run(t, cfg).ready()
	voters(t, []*member{lead, successor}, 2)
	must.NoError(t, successor.remove(lead.Self.GetId(), false))
	lead.stop()

	rest[0].again().endsRemoved()
	successor.apply("after")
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
