package cluster

import (
	"crypto/tls"
	"fmt"
	"strings"
	"testing"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/runnerpb"
	"waypoint/api/versionpb"
	"waypoint/cluster/gossip"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/test/must"
	"waypoint/version"
)

// attachRunner records a runner with this node as its home.
func (m *member) attachRunner() (id string) {
	m.t.Helper()
	id = ids.New()
	_, err := m.Consensus.Apply(m.t.Context(), &commandpb.Command{
		RequestId: ids.New(), TokenId: commandpb.NodeTokenID(m.Self.GetId()),
		Kind: &commandpb.Command_RunnerAttach{RunnerAttach: &commandpb.RunnerAttach{Runner: &runnerpb.Runner{
			Id: id, Name: id, NodeId: m.Self.GetId(), NodeBoot: m.Self.GetBootId(), Generation: 1,
		}}},
	})
	must.NoError(m.t, err)
	return id
}

func (m *member) runnerState(id string) runnerpb.State {
	return m.cfg.Store.Read().Runner(id).GetState()
}

func TestWhatWasAttachedToADeadNodeIsMarkedLost(t *testing.T) {
	t.Parallel()
	all := three(t)
	lead, rest := leader(t, all)
	runner, other := rest[0].attachRunner(), rest[1].attachRunner()
	rest[0].crash()
	wait.For(t, patience, "the runner to be lost", func() bool {
		return lead.runnerState(runner) == runnerpb.State_STATE_LOST
	})
	if got := lead.runnerState(other); got != runnerpb.State_STATE_ATTACHED {
		t.Errorf("a runner of a live node is %v", got)
	}
}

func TestWhatWasAttachedBeforeARestartIsMarkedLost(t *testing.T) {
	t.Parallel()
	a := first(t, "a")
	runner := a.attachRunner()
	a.crash()
	b := a.again().ready()
	if a.Self.GetBootId() == b.Self.GetBootId() {
		t.Error("two runs have one boot id")
	}
	if got := b.runnerState(runner); got != runnerpb.State_STATE_LOST {
		t.Errorf("the runner of the former process is %v", got)
	}
}

func TestServerThatIsGoneForLongIsRemovedOnlyForASuccessor(t *testing.T) {
	t.Parallel()
	all := three(t)
	a, b, c := all[0], all[1], all[2]
	// Only now a gets a short timer: on a busy machine, a node that joins seems to be gone for seconds.
	must.NoError(t, a.stop())
	a.cfg.Tuning.Membership.DeadAfter = 5 * time.Second
	a = a.atHome().ready()
	voters(t, []*member{a, b, c}, 3)
	handOver(t, a, b, c)
	c.crash()
	goneAt := time.Now()
	wait.For(t, patience, "c to be gone for long", func() bool {
		if a.gossip.State(c.Self.GetId()) == gossip.Alive {
			goneAt = time.Now()
		}
		return time.Since(goneAt) > 7*time.Second
	})
	if members := a.Membership.Roster.Members(); len(members) != 3 {
		t.Fatalf("without a successor, the members are %v", members)
	}
	a.join("d")
	wait.For(t, patience, "c to be removed", func() bool {
		return a.cfg.Store.Read().Node(c.Self.GetId()) == nil && len(a.Consensus.Replica.Servers()) == 3
	})
	a.apply("after")
	c.again().endsRemoved()
}

func TestMembersShowWhichNodesAreUp(t *testing.T) {
	t.Parallel()
	all := three(t)
	lead, rest := leader(t, all)
	for _, m := range all {
		wait.For(t, patience, m.cfg.Name+" to know all members", func() bool {
			members := m.Membership.Roster.Members()
			leaders, selves, alive := 0, 0, 0
			for _, x := range members {
				if x.GetLeader() && x.GetNode().GetId() == lead.Self.GetId() {
					leaders++
				}
				if x.GetSelf() && x.GetNode().GetId() == m.Self.GetId() {
					selves++
				}
				if x.GetGossip() == "alive" {
					alive++
				}
			}
			return fmt.Sprint(len(members), leaders, selves, alive, len(m.Membership.Roster.Servers())) == "3 1 1 3 3"
		})
	}
	peers, err := lead.Membership.Roster.RaftPeers()
	if err != nil || len(peers.GetPeers()) != 3 || peers.GetTerm() == 0 || peers.GetCommitIndex() == 0 {
		t.Errorf("peers: %v, %v", peers, err)
	}
	for _, p := range peers.GetPeers() {
		if p.GetLeader() != (p.GetLastContactMs() == 0) {
			t.Errorf("peer %v", p)
		}
	}
	gone := rest[0]
	gone.stop()
	wait.For(t, patience, "the goodbye to arrive", func() bool {
		for _, x := range lead.Membership.Roster.Members() {
			if x.GetNode().GetId() == gone.Self.GetId() {
				return x.GetGossip() == "left"
			}
		}
		return false
	})
}

func TestLocalCredentialsWorkOnTheNodesHost(t *testing.T) {
	t.Parallel()
	a := first(t, "a")
	wait.For(t, patience, "the address to be noted", func() bool {
		_, addr, err := LocalCredentials(a.cfg.DataDir)
		return err == nil && addr == a.Self.GetAddr()
	})
	config, addr, err := LocalCredentials(a.cfg.DataDir)
	must.NoError(t, err)
	conn, err := tls.Dial("tcp", addr, config)
	must.NoError(t, err)
	defer conn.Close()
	if id, ok := a.Peers.PeerIdentity(conn.ConnectionState()); !ok || id != a.Self.GetId() {
		t.Errorf("the node at the other end is %q, %v", id, ok)
	}
}

func TestOneConnectionToEachPeer(t *testing.T) {
	t.Parallel()
	a := first(t, "a")
	b := a.join("b")
	one, err := a.Peers.Peer(b.Self.GetId())
	must.NoError(t, err)
	two, err := a.Peers.Peer(b.Self.GetId())
	if err != nil || one != two {
		t.Errorf("two connections to one peer: %v", err)
	}
	if _, err := a.Peers.Peer(ids.New()); err == nil {
		t.Error("a connection to a node that does not exist")
	}
}

// buildWith returns a build that supports that range of the node protocol.
func buildWith(low, high uint32) *versionpb.Build {
	b := version.Build()
	b.Ranges.Node = &versionpb.Range{Min: low, Current: high}
	return b
}

func TestNodeVersionIsRaisedOnceEveryServerIsFinalizing(t *testing.T) {
	t.Parallel()
	var log output
	cfg := config(t, "a")
	cfg.Build, cfg.Logger = buildWith(9, 9), log.logger()
	bootstrap(t, cfg)
	a := run(t, cfg).ready()
	b := a.join("b")
	voters(t, []*member{a, b}, 2)
	active := func(m *member) uint32 { return m.cfg.Store.Read().Meta().NodeVersion }

	b.stop()
	b.cfg.Build, b.cfg.Logger = buildWith(9, 10), cfg.Logger
	b = b.atHome().ready()
	b.apply("one")
	if got := active(b); got != 9 {
		t.Errorf("version %d is active though a cannot speak it", got)
	}
	a.stop()
	a.cfg.Build = buildWith(9, 10)
	a = a.atHome().ready()

	finalizing := &clusterpb.Probation{Finalizing: true}
	must.NoError(t, a.Membership.RecordProbation(t.Context(), finalizing))
	a.stop()
	a = a.atHome().ready()
	a.apply("two")
	if got := active(a); got != 9 {
		t.Errorf("version %d is active though b may still go back", got)
	}

	must.NoError(t, b.Membership.RecordProbation(t.Context(), finalizing))
	for _, m := range []*member{a, b} {
		wait.For(t, patience, m.cfg.Name+" to speak version 10", func() bool { return active(m) == 10 })
	}
	// A leader that is replaced before it has succeeded leaves a second line to the next one.
	if text := log.String(); !strings.Contains(text, "all servers support a newer node protocol") || !strings.Contains(text, "version=10 before=9") {
		t.Errorf("the raise is not logged:\n%s", text)
	}

	late := config(t, "c")
	late.Build = buildWith(9, 9)
	if err := Join(t.Context(), late, a.joinToken(0)); !errs.Is(err, errs.Protocol) {
		t.Errorf("join of a node that is too old: %v", err)
	}
}
