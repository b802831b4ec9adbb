package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"waypoint/cluster/consensus"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

func TestWritesGoOnWhenTheLeaderDies(t *testing.T) {
	t.Parallel()
	all := three(t)
	all[1].apply("before")
	dead, rest := leader(t, all)
	cmd := dead.project("once")
	result, err := dead.Consensus.Apply(t.Context(), cmd)
	must.NoError(t, err)
	dead.crash()
	again, err := rest[0].Consensus.Apply(t.Context(), cmd)
	if err != nil || again.GetUnchanged() != result.GetUnchanged() || !slices.Equal(again.GetIds(), result.GetIds()) {
		t.Errorf("a retry must not be applied again: first %v, then %v, %v", result, again, err)
	}
	for _, m := range rest {
		m.apply("after-" + m.cfg.Name)
	}
	for _, m := range rest {
		m.reads("before", "after-"+rest[0].cfg.Name, "after-"+rest[1].cfg.Name)
	}
	// The dead node comes back with its directory alone and catches up.
	back := dead.again().ready()
	back.reads("after-" + rest[0].cfg.Name)
}

func TestALeavingLeaderTransfersLeadershipFirst(t *testing.T) {
	t.Parallel()
	all := three(t)
	old, rest := leader(t, all)
	called := make(chan string, 1)
	old.Cluster.cfg.BeforeLeave = func(context.Context) { called <- old.Consensus.LeaderID() }
	must.NoError(t, old.stop())
	if during := <-called; during == old.Self.GetId() {
		t.Error("sessions were moved before leadership was")
	}
	wait.For(t, patience, "another node to lead", func() bool {
		return rest[0].Consensus.Replica.Raft.State() == raft.Leader || rest[1].Consensus.Replica.Raft.State() == raft.Leader
	})
	rest[0].apply("after")
}

func TestAllNodesComeBackFromTheirDirectories(t *testing.T) {
	t.Parallel()
	all := three(t)
	all[0].apply("kept")
	for _, m := range all {
		m.stop()
	}
	var back []*member
	for _, m := range all {
		back = append(back, m.atHome())
	}
	for _, m := range back {
		m.ready()
		m.reads("kept")
	}
}

func TestErrorWithoutAQuorumNamesTheReason(t *testing.T) {
	t.Parallel()
	a := first(t, "a")
	b := a.join("b")
	voters(t, []*member{a, b}, 2)
	b.crash()
	wait.For(t, patience, "a to step down", func() bool { return a.Consensus.Leading() == nil })
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := a.Consensus.Apply(ctx, a.project("p")); !errs.Is(err, errs.Deadline) {
		t.Errorf("apply: %v", err)
	}
	if err := a.Consensus.ReadBarrier(ctx); !errs.Is(err, errs.Deadline) {
		t.Errorf("read: %v", err)
	}
	wait.For(t, patience, "gossip to miss b", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		err := a.Consensus.ReadBarrier(ctx)
		return err != nil && strings.Contains(err.Error(), "1 of 2 nodes up, 2 needed")
	})
}

func TestOldLeaderServesNoReads(t *testing.T) {
	t.Parallel()
	nw := newNetwork()
	all := threeWith(t, func(cfg *Config) {
		nw.attach(cfg)
		if cfg.Name == "b" {
			// This one still considers itself the leader long after it was replaced.
			cfg.Tuning.Consensus.Heartbeat, cfg.Tuning.Consensus.Election, cfg.Tuning.Consensus.Lease = time.Minute, time.Minute, time.Minute
		}
	})
	for _, m := range all {
		nw.name(m)
	}
	b, c := all[1], all[2]
	id := raft.ServerID(b.Self.GetId())
	// The others start elections soon, as b rarely sends heartbeats: b may learn of one
	// before it is isolated.
	wait.For(t, patience, "b to be replaced without knowing it", func() bool {
		nw.heal("b")
		lead, _ := leader(t, all)
		if lead != b {
			_ = lead.Consensus.Replica.Raft.LeadershipTransferToServer(id, raft.ServerAddress(id)).Error()
		}
		if b.Consensus.Leading() == nil || b.Consensus.ReadBarrier(t.Context()) != nil {
			return false
		}
		nw.isolate("b")
		c.apply(ids.New())
		return b.Consensus.Leading() != nil
	})
	c.apply("new")
	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	if err := b.Consensus.ReadBarrier(ctx); err == nil {
		t.Error("the old leader served a read")
	}
	for _, term := range []uint64{0, b.Consensus.Replica.Raft.CurrentTerm() - 1, c.Consensus.Replica.Raft.CurrentTerm()} {
		if _, _, err := b.Consensus.ReadIndex(ctx, c.Self.GetId(), term); err == nil {
			t.Errorf("the old leader returned a read index to a node in term %d", term)
		}
	}
	if _, _, err := b.Consensus.ReadIndex(ctx, ids.New(), b.Consensus.Replica.Raft.CurrentTerm()); err == nil {
		t.Error("the old leader believed one who has no vote")
	}
	if b.sees("new") {
		t.Error("the isolated node is not isolated")
	}
	nw.heal("b")
	b.reads("new")
}

func TestManyWritersOnAllNodesLoseNothing(t *testing.T) {
	t.Parallel()
	all := three(t)
	const each = 50
	var writers sync.WaitGroup
	for _, m := range all {
		for i := range each {
			writers.Go(func() {
				if _, err := m.Consensus.Apply(t.Context(), m.project(fmt.Sprintf("%s-%d", m.cfg.Name, i))); err != nil {
					t.Errorf("%s: %v", m.cfg.Name, err)
				}
			})
		}
	}
	writers.Wait()
	for _, m := range all {
		m.reads()
		if n := len(m.cfg.Store.Read().Projects()); n != len(all)*each {
			t.Errorf("%s has %d projects, want %d", m.cfg.Name, n, len(all)*each)
		}
	}
}

func TestTooLargeCommandIsRefusedAtOnce(t *testing.T) {
	t.Parallel()
	a := first(t, "a")
	cmd := a.project("p")
	cmd.GetProjectApply().Apps = []string{strings.Repeat("x", consensus.MaxCommand)}
	if _, err := a.Consensus.Apply(t.Context(), cmd); !errs.Is(err, errs.Exhausted) {
		t.Errorf("got %v", err)
	}
}

func TestForwardedRefusalKeepsKindAndIndex(t *testing.T) {
	t.Parallel()
	a := first(t, "a")
	b := a.join("b")
	cmd := b.project("p")
	cmd.TokenId = ids.New()
	res, err := b.Consensus.Apply(t.Context(), cmd)
	if !errs.Is(err, errs.Unauthenticated) || res.GetIndex() == 0 {
		t.Errorf("got %v, %v", res, err)
	}
}

func TestAFollowerForwardsNoForwardedCommands(t *testing.T) {
	t.Parallel()
	a := first(t, "a")
	_, followers := leader(t, []*member{a, a.join("b")})
	b := followers[0]
	if _, err := b.Consensus.ApplyBatch(t.Context(), "", nil); !errs.Is(err, errs.Unavailable) {
		t.Errorf("apply: %v", err)
	}
	if _, _, err := b.Consensus.ReadIndex(t.Context(), "", 0); !errs.Is(err, errs.Unavailable) {
		t.Errorf("read index: %v", err)
	}
}

func TestNewNodeStartsFromASnapshot(t *testing.T) {
	t.Parallel()
	cfg := config(t, "a")
	cfg.Tuning.Consensus.TrailingLogs = 1
	bootstrap(t, cfg)
	a := run(t, cfg).ready()
	for i := range 20 {
		a.apply(fmt.Sprint("p", i))
	}
	// The remaining entries in the log are not commands.
	must.NoError(t, errors.Join(a.Consensus.Replica.Raft.Barrier(time.Second).Error(), a.Consensus.Replica.Raft.Barrier(time.Second).Error(), a.Consensus.Replica.Raft.Snapshot().Error()))
	a.reads("p19")
	b := a.join("b")
	b.reads("p0", "p19")
}

func TestDiskFailureEndsTheNode(t *testing.T) {
	t.Parallel()
	cfg := config(t, "a")
	bootstrap(t, cfg)
	fatal := make(chan error, 1)
	cfg.Fatal = func(err error) { fatal <- err }
	a := run(t, cfg).ready()
	// The next write fails as it would on a disk that is gone.
	must.NoError(t, a.Consensus.Replica.Stores.Close())
	if _, err := a.Consensus.Apply(t.Context(), a.project("p")); err == nil {
		t.Error("the write was acknowledged")
	}
	want := <-fatal
	if err := a.stop(); !errors.Is(err, want) {
		t.Errorf("run ended with %v", err)
	}
}

// hangingWriter is a log file whose disk can stop answering.
type hangingWriter struct {
	since atomic.Bool
	until <-chan struct{}
}

func (h *hangingWriter) Write(p []byte) (int, error) {
	if h.since.Load() {
		<-h.until
	}
	return len(p), nil
}

func TestALeaderWhoseLoggingHangsIsReplaced(t *testing.T) {
	t.Parallel()
	over := make(chan struct{})
	logs := map[string]*hangingWriter{}
	all := threeWith(t, func(cfg *Config) {
		logs[cfg.Name] = &hangingWriter{until: over}
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: logs[cfg.Name]})
	})
	t.Cleanup(func() { close(over) })
	lead, rest := leader(t, all)
	logs[lead.cfg.Name].since.Store(true)
	go lead.Consensus.Replica.Fatal.Report(errors.New("the disk did not answer"))
	leader(t, rest)
}

// The library panics where it cannot save a newer term.
func TestANodeThatCannotSaveATermStopsInOrder(t *testing.T) {
	t.Parallel()
	lead, rest := leader(t, three(t))
	must.NoError(t, rest[0].Consensus.Replica.Stores.Close())
	lead.crash()
	select {
	case err := <-rest[0].ended:
		if err == nil {
			t.Error("it ended without an error")
		}
		rest[0].once.Do(rest[0].server.Stop)
	case <-time.After(wait.Scaled(patience)):
		t.Error("the node did not stop")
	}
}

func TestANodeWhoseStopHangsExitsAnyway(t *testing.T) {
	t.Parallel()
	cfg := config(t, "a")
	cfg.Tuning.Leave = 200 * time.Millisecond
	bootstrap(t, cfg)
	hung := make(chan struct{})
	defer close(hung)
	a := run(t, cfg, func(c *Cluster) {
		c.cleanup.add("disk", func() error { <-hung; return nil })
	}).ready()
	broken := errors.New("the disk did not answer")
	a.Consensus.Replica.Fatal.Report(broken)
	if err := <-a.ended; !errors.Is(err, broken) || !strings.Contains(err.Error(), "not done within") {
		t.Errorf("run ended with %v", err)
	}
	a.once.Do(a.server.Stop)
}

func TestNodeThatTookASnapshotStartsAgain(t *testing.T) {
	t.Parallel()
	all := threeWith(t, func(cfg *Config) { cfg.Tuning.Consensus.TrailingLogs = 1 })
	lead, rest := leader(t, all)
	away := rest[0]
	must.NoError(t, away.stop())
	for i := range 20 {
		lead.apply(fmt.Sprint("p", i))
	}
	must.NoError(t, lead.Consensus.Replica.Raft.Snapshot().Error())
	back := away.again().ready()
	if snaps, err := back.Consensus.Replica.Stores.Snapshots.List(); err != nil || len(snaps) == 0 {
		t.Fatalf("the node took no snapshot; the test shows nothing: %v", err)
	}
	lead.apply("behind the snapshot")
	back.reads()
	must.NoError(t, back.stop())
	again := back.again().ready()
	again.reads("p0", "behind the snapshot")
}

func TestADiskThatHangsEndsALeavingNodeToo(t *testing.T) {
	t.Parallel()
	all := three(t)
	lead, _ := leader(t, all)
	hung, asked := make(chan struct{}), make(chan struct{})
	defer close(hung)
	lead.Cluster.cfg.BeforeLeave = func(context.Context) { close(asked); <-hung }
	lead.cancel()
	<-asked
	broken := errors.New("the disk did not answer")
	lead.Consensus.Replica.Fatal.Report(broken)
	if err := lead.stop(); !errors.Is(err, broken) {
		t.Errorf("run ended with %v", err)
	}
}

// The peers do not even refuse connections: Raft waits for them, and stopping must still
// succeed.
func TestANodeStopsWhileItsPeersAreOff(t *testing.T) {
	t.Parallel()
	for _, tune := range []Tuning{LAN(), WAN()} {
		if tune.Leave < tune.Consensus.IO+time.Second {
			t.Errorf("stopping may take %v, one message %v", tune.Leave, tune.Consensus.IO)
		}
	}
	var off atomic.Bool
	all := threeWith(t, func(cfg *Config) {
		cfg.Tuning.Consensus.IO, cfg.Tuning.Leave = 2*time.Second, 10*time.Second
		cfg.dial = func(addr string, limit time.Duration) (net.Conn, error) {
			if off.Load() {
				<-time.After(limit)
				return nil, os.ErrDeadlineExceeded
			}
			return net.DialTimeout("tcp", addr, limit)
		}
	})
	lead, rest := leader(t, all)
	off.Store(true)
	rest[0].crash()
	rest[1].crash()
	wait.For(t, patience, "the leader to step down", func() bool { return lead.Consensus.Leading() == nil })
	if err := lead.stop(); err != nil {
		t.Error(err)
	}
}

func TestALeaderThatCannotBeDialedHandsOver(t *testing.T) {
	t.Parallel()
	nw := newNetwork()
	all := threeWith(t, nw.attach)
	for _, m := range all {
		nw.name(m)
	}
	former, followers := leader(t, all)

	nw.closePort(former.cfg.Name)
	wait.For(t, time.Minute, "a leader among the others", func() bool {
		return followers[0].Consensus.Leading() != nil || followers[1].Consensus.Leading() != nil
	})
	for i, m := range followers {
		m.apply(fmt.Sprint("project-", i))
	}
}
