package consensus

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"waypoint/cluster/asynclog"
	"waypoint/cluster/raftnet"
	"waypoint/internal/task"
	"waypoint/test/must"
)

// startInMemory starts a Raft group whose members run their election timers.
func startInMemory(t *testing.T, heartbeat time.Duration, ids []string) (all []*Replica) {
	t.Helper()
	var members raft.Configuration
	transports := make(map[string]*raft.InmemTransport)
	for _, id := range ids {
		members.Servers = append(members.Servers, raftnet.Server(id, raft.Voter))
		_, transports[id] = raft.NewInmemTransport(raft.ServerAddress(id))
	}
	tuning := Tuning{Heartbeat: heartbeat, Election: heartbeat, Lease: heartbeat, Commit: heartbeat, SnapshotEvery: time.Hour}
	for id, transport := range transports {
		for _, other := range transports {
			transport.Connect(other.LocalAddr(), other)
		}
		conf := raftConfig(hclog.NewNullLogger(), tuning, id, nil)
		store, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
		must.NoError(t, raft.BootstrapCluster(conf, store, store, snapshots, transport, members))
		library, err := raft.NewRaft(conf, &raft.MockFSM{}, store, store, snapshots, transport)
		must.NoError(t, err)
		r := &Replica{Raft: &asynclog.Raft{Raft: library}, Heartbeat: heartbeat, id: id}
		ended := make(chan error)
		go func() { ended <- r.runElectionTimer(t.Context(), func(string) bool { return false }) }()
		t.Cleanup(func() {
			must.NoError(t, <-ended)
			must.NoError(t, library.Shutdown().Error())
		})
		all = append(all, r)
	}
	return all
}

func leaderAmong(all []*Replica) *Replica {
	for _, r := range all {
		if r.Raft.State() == raft.Leader {
			return r
		}
	}
	return nil
}

func TestADeadLeaderIsReplacedSoonAfterTheTimeout(t *testing.T) {
	const heartbeat = 300 * time.Millisecond
	for range 10 { // The library's own timers are random, and sometimes as quick.
		for _, ids := range [][]string{{"a", "b", "c"}, {"a", "b", "c", "d", "e"}} {
			synctest.Test(t, func(t *testing.T) {
				all := startInMemory(t, heartbeat, ids)
				must.NoError(t, task.Sleep(t.Context(), 10*heartbeat))
				old := leaderAmong(all)
				if old == nil {
					t.Fatal("no node leads")
				}
				must.NoError(t, old.Raft.Shutdown().Error())
				turns := time.Duration(Majority(len(ids)) - 1)
				limit := heartbeat + turns*heartbeat/turnsPerHeartbeat + time.Millisecond
				must.NoError(t, task.Sleep(t.Context(), limit))
				if leaderAmong(all) == nil {
					t.Errorf("%d nodes have no leader after %s", len(ids), limit)
				}
			})
		}
	}
}
