package asynclog

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

const patience = 30 * time.Second

// disk is a log store whose writes can be made to hang.
type disk struct {
	*raft.InmemStore
	mu sync.RWMutex
}

// hang blocks writes until resume is called.
func (d *disk) hang() (resume func()) {
	d.mu.Lock()
	return sync.OnceFunc(d.mu.Unlock)
}

func (d *disk) StoreLogs(entries []*raft.Log) error {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.InmemStore.StoreLogs(entries)
}

// counter counts the applied commands.
type counter struct{ applied atomic.Int64 }

func (c *counter) Apply(*raft.Log) any                 { return c.applied.Add(1) }
func (c *counter) Snapshot() (raft.FSMSnapshot, error) { return nil, raft.ErrNothingNewToSnapshot }
func (c *counter) Restore(io.ReadCloser) error         { return nil }

type member struct {
	*Raft
	disk  *disk
	fsm   *counter
	trans *raft.InmemTransport
}

// startCluster returns three nodes, the leader first.
func startCluster(t *testing.T) []*member {
	t.Helper()
	var nodes []*member
	var servers []raft.Server
	for i := range 3 {
		addr, trans := raft.NewInmemTransport(raft.ServerAddress(fmt.Sprint("n", i)))
		nodes = append(nodes, &member{disk: &disk{InmemStore: raft.NewInmemStore()}, fsm: &counter{}, trans: trans})
		servers = append(servers, raft.Server{ID: raft.ServerID(addr), Address: addr})
	}
	for i, n := range nodes {
		for _, other := range nodes {
			n.trans.Connect(other.trans.LocalAddr(), other.trans)
		}
		conf := raft.DefaultConfig()
		conf.LocalID, conf.Logger = servers[i].ID, hclog.NewNullLogger()
		conf.HeartbeatTimeout, conf.ElectionTimeout, conf.LeaderLeaseTimeout = time.Second, time.Second, time.Second
		conf.CommitTimeout = 5 * time.Millisecond
		snapshots, stable := raft.NewInmemSnapshotStore(), raft.NewInmemStore()
		must.NoError(t, raft.BootstrapCluster(conf, n.disk, stable, snapshots, n.trans, raft.Configuration{Servers: servers}))
		var err error
		n.Raft, err = Start(Config{
			Raft: conf, FSM: n.fsm, Log: n.disk, Stable: stable, Snapshots: snapshots, Transport: n.trans,
			OnAppend: func(uint64) {}, Fatal: func(err error) { t.Errorf("fatal: %v", err) },
		})
		must.NoError(t, err)
		t.Cleanup(func() {
			if err := n.Close(); err != nil {
				t.Error(err)
			}
		})
	}
	leader := 0
	wait.For(t, patience, "a leader", func() bool {
		for i, n := range nodes {
			if n.State() == raft.Leader {
				leader = i
				return true
			}
		}
		return false
	})
	nodes[0], nodes[leader] = nodes[leader], nodes[0]
	must.NoError(t, nodes[0].Barrier(time.Minute).Error())
	return nodes
}

// never checks for a while, in which the library sends several messages.
func never(t *testing.T, what string, happens func() bool) {
	t.Helper()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for limit := time.After(100 * time.Millisecond); ; {
		select {
		case <-tick.C:
			if happens() {
				t.Fatal(what)
			}
		case <-limit:
			return
		}
	}
}

func TestNoEntryIsVisibleBeforeTheLeadersDiskHasIt(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	leader := nodes[0]
	index := leader.LastIndex() + 1
	resume := leader.disk.hang()
	defer resume()
	applied := leader.Apply([]byte("x"), time.Minute)
	wait.For(t, patience, "followers with the entry while the leader's disk hangs", func() bool {
		one, _ := nodes[1].disk.LastIndex()
		two, _ := nodes[2].disk.LastIndex()
		return one == index && two == index && leader.Raft.Raft.CommitIndex() == index
	})
	never(t, "a node shows an entry that the leader's disk does not have", func() bool {
		for _, n := range nodes {
			if n.CommitIndex() >= index || n.fsm.applied.Load() > 0 {
				return true
			}
		}
		return false
	})
	resume()
	must.NoError(t, applied.Error())
	wait.For(t, patience, "entry applied everywhere", func() bool {
		return nodes[0].fsm.applied.Load() == 1 && nodes[1].fsm.applied.Load() == 1 && nodes[2].fsm.applied.Load() == 1
	})
}

func TestFormerLeaderDoesNotCountBeforeItsDiskHasTheEntries(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t)
	old, next, absent := nodes[0], nodes[1], nodes[2]
	for _, n := range []*member{old, next} {
		n.trans.Disconnect(absent.trans.LocalAddr())
	}
	absent.trans.DisconnectAll()
	index := old.LastIndex() + 1
	resume := old.disk.hang()
	defer resume()
	old.Apply([]byte("x"), time.Minute)
	wait.For(t, patience, "entry on the next leader", func() bool {
		last, _ := next.disk.LastIndex()
		return last == index
	})
	addr := next.trans.LocalAddr()
	must.NoError(t, old.LeadershipTransferToServer(raft.ServerID(addr), addr).Error())
	wait.For(t, patience, "entry of the next leader", func() bool { return next.State() == raft.Leader && next.LastIndex() > index })
	never(t, "the next leader commits an entry that only its own disk has", func() bool {
		return next.Raft.Raft.CommitIndex() >= index
	})
	resume()
	wait.For(t, patience, "commit", func() bool { return next.CommitIndex() > index && next.fsm.applied.Load() == 1 })
}
