package raftnet

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"waypoint/internal/task"
)

const (
	// heartbeatOverdue is a little more than the longest time between two heartbeats
	// with the shortest timers, 60 ms.
	heartbeatOverdue = 75 * time.Millisecond
	// keepAlive is how often an idle pipeline is used, to notice that it is broken.
	keepAlive = time.Second
)

// idleGate pauses replication to a follower that has the whole log and knows that it is
// committed. Raft would repeat the commit index after every commit timeout, which is
// much of the work of an idle cluster. A longer timeout would slow down followers that
// catch up.
//
// A new entry ends the pause. So does a heartbeat that is overdue or fails, because the pipeline
// stands in for a connection that has stalled, and only by using the pipeline does Raft notice a
// follower that has restarted and forgotten the commit index. The end of leadership ends the pause
// too, because Raft sends heartbeats until replication returns, and they would delay an election.
type idleGate struct {
	lastIndex *atomic.Uint64 // last index of this node's log
	confirmed atomic.Uint64  // the index that is both the follower's last entry and its commit index; 0 if unknown
	resumed   chan struct{}  // one slot
	overdue   *time.Timer
}

func newIdleGate(lastIndex *atomic.Uint64) *idleGate {
	return &idleGate{lastIndex: lastIndex, resumed: make(chan struct{}, 1), overdue: time.NewTimer(heartbeatOverdue)}
}

// pause returns false at once for a message that must be sent. Otherwise it blocks until
// Raft should make a new message, and returns true.
func (g *idleGate) pause(req *raft.AppendEntriesRequest) bool {
	index := g.confirmed.Load()
	if len(req.Entries) > 0 || index == 0 || index != g.lastIndex.Load() {
		return false
	}
	g.overdue.Reset(heartbeatOverdue)
	select {
	case <-g.resumed:
	case <-g.overdue.C:
		g.confirmed.Store(0)
	case <-time.After(keepAlive):
		g.confirmed.Store(0)
	}
	return true
}

// accepted is called when Raft has received the follower's acceptance of a message. Only
// an empty message counts, because Raft has then processed the answers to all entries before it. So a
// leadership transfer does not wait for this pipeline.
func (g *idleGate) accepted(req *raft.AppendEntriesRequest) {
	if len(req.Entries) == 0 && req.LeaderCommitIndex == req.PrevLogEntry {
		g.confirmed.Store(req.PrevLogEntry)
	}
}

// heartbeat is called after each heartbeat; ok says that it was answered and this node still leads.
func (g *idleGate) heartbeat(ok bool) {
	if ok {
		g.overdue.Reset(heartbeatOverdue)
		return
	}
	g.confirmed.Store(0)
	g.resume()
}

// resume ends the current pause, or the next one.
func (g *idleGate) resume() {
	task.Wake(g.resumed)
}
