package raftnet

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// recheckEvery is how often a message to an unreachable node checks whether it still
// has to wait.
const recheckEvery = 100 * time.Millisecond

var (
	errNotLeader   = errors.New("this node no longer leads, or the other is no longer a member")
	errOldSnapshot = errors.New("the node was unreachable: there may be a newer snapshot")
)

// ErrMuted is returned to Raft by a muted transport.
var ErrMuted = errors.New("the node sends nothing because its disk has failed")

// Network is the transport that Transport wraps: a raft.NetworkTransport, or a stand-in
// in tests.
type Network interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
	CloseStreams()
}

// Contact describes the last answer of a peer.
type Contact struct {
	At      time.Time
	LastLog uint64 // index of the peer's newest log entry, committed or not
}

// Transport is Raft's transport with five changes.
//
// Heartbeats: the library handles them outside Raft's main thread, so that a slow
// disk does not look like a dead leader. But a heartbeat that has a newer term, or that
// reaches a leader or a candidate, changes Raft's state, while the main thread may
// be appending to the log as the old leader. So only heartbeats that change nothing
// are handled there, and the term cannot change meanwhile; all others are queued for
// the main thread like any message.
//
// Contact: it records when each peer last answered and how far its log was.
//
// Commits: it sends the commit index to followers early (PushCommit), and seldom
// repeats it while the log does not grow (Appending).
//
// Unreachable nodes: a leader's messages to such a node wait until it answers a heartbeat.
// The library would retry with a growing backoff, and a node that comes back after
// half a minute would get no entries for up to 10 s.
//
// Mute: a node whose disk hangs stops sending, so that the others elect a leader.
type Transport struct {
	Network
	node      Node
	incoming  chan raft.RPC
	done      chan struct{}
	stopped   sync.WaitGroup
	once      sync.Once
	muted     atomic.Bool
	lastIndex atomic.Uint64 // the index that was last passed to Appending

	mu          sync.Mutex
	contacts    map[raft.ServerID]Contact
	unreachable map[raft.ServerID]outage
	pipelines   map[raft.ServerID]*pipeline
}

// outage is the time in which a node does not answer this leader.
type outage struct {
	term     uint64        // the term in which this node leads
	answered chan struct{} // closed by the next answer
}

// Node has the methods of the local node that a transport calls.
type Node struct {
	// HandleIfFollowing runs handle only if a heartbeat of the term changes nothing on this
	// node, now and while handle runs. It reports whether handle ran.
	HandleIfFollowing func(term uint64, handle func()) bool
	// Leads reports whether this node leads in the term, and the node with the id is a member.
	Leads func(id raft.ServerID, term uint64) bool
}

// NewTransport wraps inner.
func NewTransport(inner Network, node Node) *Transport {
	t := &Transport{
		Network:   inner,
		node:      node,
		incoming:  make(chan raft.RPC),
		done:      make(chan struct{}),
		contacts:  make(map[raft.ServerID]Contact),
		pipelines: make(map[raft.ServerID]*pipeline),

		unreachable: make(map[raft.ServerID]outage),
	}
	t.stopped.Add(1)
	go t.forward()
	return t
}

// forward merges the inner transport's messages with the heartbeats that are for
// Raft's main thread.
func (t *Transport) forward() {
	defer t.stopped.Done()
	for {
		select {
		case rpc := <-t.Network.Consumer():
			t.enqueue(rpc)
		case <-t.done:
			return
		}
	}
}

func (t *Transport) enqueue(rpc raft.RPC) {
	select {
	case t.incoming <- rpc:
	case <-t.done:
	}
}

// Consumer implements raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC { return t.incoming }

// SetHeartbeatHandler implements raft.Transport.
func (t *Transport) SetHeartbeatHandler(handle func(raft.RPC)) {
	if handle == nil {
		t.Network.SetHeartbeatHandler(nil)
		return
	}
	t.Network.SetHeartbeatHandler(func(rpc raft.RPC) {
		beat, ok := rpc.Command.(*raft.AppendEntriesRequest)
		if !ok || !t.node.HandleIfFollowing(beat.Term, func() { handle(rpc) }) {
			t.enqueue(rpc)
		}
	})
}

// AppendEntries implements raft.Transport. Raft sends its heartbeats this way.
func (t *Transport) AppendEntries(
	id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	isHeartbeat := req.PrevLogEntry == 0 && len(req.Entries) == 0
	if !isHeartbeat {
		if _, err := t.waitForAnswer(id, req.Term); err != nil {
			return err
		}
	}
	if t.muted.Load() {
		return ErrMuted
	}
	err := t.Network.AppendEntries(id, addr, req, resp)
	t.record(id, req.Term, resp.LastLog, err)
	return err
}

// record stores whether a node has answered.
func (t *Transport) record(id raft.ServerID, term, lastLog uint64, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.pipelines[id]; p != nil {
		p.idle.heartbeat(err == nil && t.node.Leads(id, term))
	}
	o, unreachable := t.unreachable[id]
	if unreachable && (err == nil || o.term != term) {
		close(o.answered)
		delete(t.unreachable, id)
		unreachable = false
	}
	if err == nil {
		t.contacts[id] = Contact{At: time.Now(), LastLog: lastLog}
	} else if !unreachable {
		t.unreachable[id] = outage{term, make(chan struct{})}
	}
}

// waitForAnswer returns when the node is reachable for this node as leader of that
// term, and whether it had to wait. It returns an error if this node no longer leads,
// or the other node is no longer a member.
func (t *Transport) waitForAnswer(id raft.ServerID, term uint64) (waited bool, err error) {
	recheck := time.NewTicker(recheckEvery)
	defer recheck.Stop()
	for ; ; waited = true {
		t.mu.Lock()
		o, unreachable := t.unreachable[id]
		t.mu.Unlock()
		if !unreachable || o.term != term {
			return waited, nil
		}
		if !t.node.Leads(id, term) {
			return waited, errNotLeader
		}
		select {
		case <-o.answered:
		case <-recheck.C:
		case <-t.done:
			return waited, errNotLeader
		}
	}
}

// Beat sends a node a heartbeat of the leader of that term, which must be this
// node, and returns the other node's term, which is the same or newer. It
// waits as long as the library lets a message take.
func (t *Transport) Beat(id raft.ServerID, term uint64) (uint64, error) {
	self := t.Network.LocalAddr()
	req := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self), Addr: []byte(self)},
		Term:      term,
	}
	var resp raft.AppendEntriesResponse
	err := t.AppendEntries(id, raft.ServerAddress(id), req, &resp)
	return resp.Term, err
}

// AppendEntriesPipeline implements raft.Transport.
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, addr raft.ServerAddress) (raft.AppendPipeline, error) {
	inner, err := t.Network.AppendEntriesPipeline(id, addr)
	if err != nil {
		return nil, err
	}
	p := newPipeline(inner, t, id)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pipelines[id] = p
	return p, nil
}

func (t *Transport) removePipeline(p *pipeline) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pipelines[p.id] == p {
		delete(t.pipelines, p.id)
	}
}

// Appending must be called whenever entries are added to this node's log, with the
// index of the last. It resumes idle pipelines and does not block.
func (t *Transport) Appending(lastIndex uint64) {
	t.lastIndex.Store(lastIndex)
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.pipelines {
		p.idle.resume()
	}
}

// PushCommit sends the followers the commit index of this node as leader of that
// term: at once to those in waiting, where a client waits for it, and to the
// others unless the next entry soon carries it. The caller must have checked that
// this node led in that term when it read the index. PushCommit does not block.
func (t *Transport) PushCommit(term, index uint64, waiting ...string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, p := range t.pipelines {
		p.pushCommit(term, index, slices.Contains(waiting, string(id)))
	}
}

// InstallSnapshot implements raft.Transport. If the node was unreachable, the library
// must look for the newest snapshot again.
func (t *Transport) InstallSnapshot(
	id raft.ServerID,
	addr raft.ServerAddress,
	req *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	if waited, err := t.waitForAnswer(id, req.Term); err != nil || waited {
		return cmp.Or(err, errOldSnapshot)
	}
	if t.muted.Load() {
		return ErrMuted
	}
	err := t.Network.InstallSnapshot(id, addr, req, resp, data)
	t.record(id, req.Term, req.LastLogIndex, err)
	return err
}

// Contact returns the contact with a peer; ok is false if it has never
// answered.
func (t *Transport) Contact(id raft.ServerID) (c Contact, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c, ok = t.contacts[id]
	return c, ok
}

// Mute permanently stops heartbeats, log entries and snapshots.
func (t *Transport) Mute() { t.muted.Store(true) }

// Close implements raft.WithClose.
func (t *Transport) Close() error {
	err := t.Network.Close()
	t.Network.CloseStreams() // Close alone would keep the pooled connections.
	t.once.Do(func() { close(t.done) })
	t.stopped.Wait()
	return err
}

var (
	_ raft.Transport   = (*Transport)(nil)
	_ raft.WithPreVote = (*Transport)(nil)
	_ raft.WithClose   = (*Transport)(nil)
)
