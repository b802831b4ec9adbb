package cluster

import (
	"sync/atomic"
	"testing"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/nodepb"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

// clocks are those of a cluster's nodes; each can be set wrong at any time.
type clocks map[string]*wrongClock // by name

type wrongClock struct {
	offset, reads atomic.Int64
	synchronized  atomic.Bool
}

func (c clocks) set(m *member, offset time.Duration) { c[m.cfg.Name].offset.Store(int64(offset)) }

func (c clocks) attach(cfg *Config) {
	cfg.Tuning.Consensus.Clocks = 100 * time.Millisecond
	clock := new(wrongClock)
	c[cfg.Name] = clock
	cfg.synchronized = clock.synchronized.Load
	cfg.clock = func() time.Time {
		clock.reads.Add(1)
		return time.Now().Round(0).Add(time.Duration(clock.offset.Load()))
	}
}

// awaitComparison waits until the leader has compared the clocks after they were set. It
// reads its own clock at the start of each comparison, and once a second.
func (c clocks) awaitComparison(lead *member) {
	lead.t.Helper()
	clock := c[lead.cfg.Name]
	before := clock.reads.Load()
	wait.For(lead.t, patience, "the clocks to be compared", func() bool { return clock.reads.Load() >= before+5 })
}

// stamped writes through m and returns how far the entry's time is off.
func (m *member) stamped(name string) time.Duration {
	m.t.Helper()
	cmd := m.project(name)
	cmd.RequestId = ids.At(m.Consensus.Clock.Now()) // as a client does
	if _, err := m.Consensus.Apply(m.t.Context(), cmd); err != nil {
		m.t.Fatalf("write through %s: %v", m.cfg.Name, err)
	}
	wait.For(m.t, patience, m.cfg.Name+" to apply the write", func() bool { return m.sees(name) })
	return time.Until(m.cfg.Store.Read().Project(name).GetUpdatedAt().AsTime())
}

func (m *member) wantStamp(name string, want time.Duration) {
	m.t.Helper()
	if off := m.stamped(name); (off - want).Abs() > time.Minute {
		m.t.Errorf("an entry's time is off by %v, want %v", off, want)
	}
}

// threeWithClocks returns a cluster of three voters and their clocks.
func threeWithClocks(t *testing.T) (clocks, []*member) {
	t.Helper()
	c := clocks{}
	return c, threeWith(t, c.attach)
}

func TestTheTimeIgnoresALeadersWrongClock(t *testing.T) {
	t.Parallel()
	c, all := threeWithClocks(t)
	for i, off := range []time.Duration{2 * time.Hour, -2 * time.Hour, 400 * 24 * time.Hour} {
		lead, rest := leader(t, all)
		c.set(lead, off)
		c.awaitComparison(lead)
		for j, m := range all {
			m.wantStamp(string(rune('a'+i))+string(rune('a'+j)), 0)
		}
		// Leadership moves from a node with a correct clock to one with a wrong
		// clock, and back.
		handOver(t, rest[0], all...)
		for j, m := range all {
			m.wantStamp(string(rune('a'+i))+"2"+string(rune('a'+j)), 0)
		}
		c.set(lead, 0)
	}
}

// restart stops all nodes and starts them again one by one, with their clocks.
func restart(all []*member, started func(i int)) {
	for _, m := range all {
		m.stop()
	}
	for i, m := range all {
		all[i] = m.withItsClock()
		started(i)
	}
}

// withItsClock runs a stopped node again, at its old addresses.
func (m *member) withItsClock() *member {
	m.t.Helper()
	cfg := m.cfg
	cfg.Name, cfg.ListenAddr, cfg.GossipAddr = "", m.Self.GetAddr(), m.gossip.Addr()
	back := run(m.t, cfg)
	back.cfg.Name = m.cfg.Name
	return back
}

func TestANodeThatStartsWithAWrongClockMayLead(t *testing.T) {
	t.Parallel()
	c, all := threeWithClocks(t)
	all[0].wantStamp("before", 0)
	c.set(all[1], 3*time.Hour)
	restart(all, func(int) {})
	for _, m := range all {
		m.ready()
	}
	for _, m := range all {
		if m != all[1] && m.Consensus.Leading() != nil {
			_ = m.Consensus.TransferLeadership()
		}
	}
	for i, m := range all {
		m.wantStamp("after"+string(rune('a'+i)), 0)
	}
}

// A wrong time server sets all clocks forward and then back. Cluster time must keep
// advancing until they have caught up: otherwise nothing would expire in the meantime.
func TestTheTimeRunsOnAfterAllClocksWereAhead(t *testing.T) {
	t.Parallel()
	c, all := threeWithClocks(t)
	lead, rest := leader(t, all)
	step := func(off time.Duration) {
		for _, m := range all {
			c.set(m, off)
		}
		c.awaitComparison(lead)
	}
	step(2 * time.Hour)
	for _, m := range rest { // without a write
		wait.For(t, patience, m.cfg.Name+" to know", func() bool { return time.Until(m.Consensus.Clock.Now()) > time.Hour })
	}
	lead.wantStamp("ahead", 2*time.Hour)
	rest[0].wantStamp("ahead too", 2*time.Hour)
	step(0)
	lead.wantStamp("back", 2*time.Hour)
	for _, m := range all {
		before := m.Consensus.Clock.Now()
		began := time.Now()
		wait.For(t, patience, "the time to pass", func() bool { return m.Consensus.Clock.Now().Sub(before) > 200*time.Millisecond })
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("it took %v for 200 ms to pass", took)
		}
		m.wantStamp("later "+m.cfg.Name, 2*time.Hour)
	}
}

func TestLargeStepOfMostClocksNeedsAnOperator(t *testing.T) {
	t.Parallel()
	c, all := threeWithClocks(t)
	settled(t, all)
	for _, m := range all[:2] {
		c.set(m, 365*day)
	}
	lead, rest := leader(t, all)
	c.awaitComparison(lead)
	lead.wantStamp("ahead", 0)
	for _, m := range all {
		wait.For(t, patience, m.cfg.Name+" to judge tokens by the clocks", func() bool { return time.Until(m.Consensus.Clock.Latest()) > 364*day })
	}
	handOver(t, rest[0], all...)
	lead, _ = leader(t, rest)
	c.awaitComparison(lead)
	lead.wantStamp("another leader", 0)

	accept := func(check bool) *clusterpb.AcceptClockResponse {
		t.Helper()
		resp, err := all[2].Consensus.AcceptClock(t.Context(), &clusterpb.AcceptClockRequest{Check: check})
		must.NoError(t, err)
		return resp
	}
	for _, check := range []bool{true, false} {
		resp := accept(check)
		if by := resp.GetClocks().AsTime().Sub(resp.GetClusterTime().AsTime()); !resp.GetHeld() || (by-365*day).Abs() > time.Minute {
			t.Errorf("check %v: %v", check, resp)
		}
	}
	for _, m := range all {
		wait.For(t, patience, m.cfg.Name+" to know", func() bool { return time.Until(m.Consensus.Clock.Now()) > 364*day })
		m.wantStamp("accepted "+m.cfg.Name, 365*day)
	}
	if resp := accept(false); resp.GetHeld() {
		t.Errorf("after it was accepted: %v", resp)
	}
}

// settled waits until a large step must be accepted.
func settled(t *testing.T, all []*member) {
	t.Helper()
	for _, m := range all {
		wait.For(t, patience, m.cfg.Name+" to trust the time", func() bool {
			return m.Consensus.Clock.Compare(&nodepb.ConfirmRequest{}).GetClockSettled()
		})
	}
}

// Otherwise a restart of all nodes in turn, as for an upgrade, would accept a wrong time.
func TestLargeStepNeedsAnOperatorAfterEachNodeHasRestarted(t *testing.T) {
	t.Parallel()
	c, all := threeWithClocks(t)
	settled(t, all)
	for _, m := range all {
		c.set(m, 365*day)
	}
	for i, m := range all {
		m.stop()
		all[i] = m.withItsClock().ready()
		settled(t, all[i:i+1])
	}
	lead, _ := leader(t, all)
	c.awaitComparison(lead)
	for _, m := range all {
		m.wantStamp("restarted "+m.cfg.Name, 0)
	}
}

func TestLargeStepIsFollowedAfterAllNodesWereStopped(t *testing.T) {
	t.Parallel()
	c, all := threeWithClocks(t)
	settled(t, all)
	for _, m := range all {
		c.set(m, 20*day)
	}
	lead, _ := leader(t, all)
	c.awaitComparison(lead)
	lead.wantStamp("running", 0)
	restart(all, func(int) {})
	for _, m := range all {
		m.ready()
	}
	lead, _ = leader(t, all)
	c.awaitComparison(lead) // at the latest
	for _, m := range all {
		m.wantStamp("restarted "+m.cfg.Name, 20*day)
	}
}

func TestASingleNodeUsesItsClock(t *testing.T) {
	t.Parallel()
	c := clocks{}
	cfg := config(t, "a")
	c.attach(&cfg)
	bootstrap(t, cfg)
	a := run(t, cfg).ready()
	c.set(a, time.Hour)
	c.awaitComparison(a)
	a.wantStamp("ahead", time.Hour)
}

func TestASingleNodeNeedsAWitnessForALargeStep(t *testing.T) {
	t.Parallel()
	c := clocks{}
	cfg := config(t, "a")
	c.attach(&cfg)
	bootstrap(t, cfg)
	a := run(t, cfg).ready()
	a.stop()
	c.set(a, 365*day)
	a = a.withItsClock().ready()
	c.awaitComparison(a)
	a.wantStamp("booted ahead", 0)
	if held := a.Consensus.Clock.HeldStep(); held < 364*day {
		t.Errorf("the clock is said to be %v ahead", held)
	}

	c.set(a, 45*day)
	c["a"].synchronized.Store(true)
	c.awaitComparison(a)
	a.wantStamp("set by NTP", 45*day)
	if held := a.Consensus.Clock.HeldStep(); held != 0 {
		t.Errorf("after the step, the clock is said to be %v ahead", held)
	}
}

// As after a power failure, one node is up long before there is a leader.
func TestANodeThatStartsLongBeforeTheOthersUsesTheClustersTime(t *testing.T) {
	t.Parallel()
	c, all := threeWithClocks(t)
	restart(all, func(i int) {
		begun := time.Now()
		wait.For(t, patience, "the first to have asked without an answer", func() bool { return i > 0 || time.Since(begun) > 3100*time.Millisecond })
	})
	wait.For(t, patience, "the first to know the time", all[0].Consensus.Clock.Synced)
	if all[0].Consensus.Leading() != nil {
		_ = all[0].Consensus.TransferLeadership()
	}
	c.set(all[0], 3*time.Hour)
	all[0].wantStamp("p", 0)
}
