package raftnet

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"waypoint/internal/task"
)

// errRefused is returned by a pipeline after the follower refused an entry.
var errRefused = errors.New("the follower refused an entry: Raft must find out where its log ends")

// pipeline sends log entries to one follower. It adds four things.
//
// It can be muted: an idle leader sends its empty messages here too, and followers
// treat them as heartbeats.
//
// It tells the follower of a commit, at once if a client waits for it there. Raft itself announces a commit only with
// the next entry, or after its commit timeout if there is none, and until then no call on that follower gets an answer.
// The message is the one that Raft would send: it names the last entry that was sent before it on this connection, and
// marks nothing after that entry as committed, because the follower may have other entries there.
//
// It pauses while there is nothing new for the follower (idleGate).
//
// It fails after the follower refused an entry. Raft then reads no further answers,
// and the library's pipeline, which allows few messages in flight, blocks the next
// sender. If that is Raft itself, or if Raft waits for a push that is blocked,
// nothing is replicated to that follower as long as this node leads.
type pipeline struct {
	raft.AppendPipeline
	t    *Transport
	id   raft.ServerID
	idle *idleGate

	answers chan raft.AppendFuture // to Raft
	refused atomic.Bool
	wake    chan struct{} // wakes push; one slot
	timer   *time.Timer   // wakes push after debounce
	done    chan struct{}
	stopped sync.WaitGroup
	once    sync.Once

	commitMu   sync.Mutex
	commit     uint64 // the commit index that is to be sent to the follower
	commitTerm uint64 // the leader's term when it read that index

	mu         sync.Mutex                // locked while a message is sent
	lastSent   raft.AppendEntriesRequest // header, term, and the last entry sent
	sentCommit atomic.Uint64             // the last commit index sent
}

// debounce delays commit messages to a follower where no client waits. Usually the next entry carries the commit index
// before the delay is over.
const debounce = 5 * time.Millisecond

func newPipeline(inner raft.AppendPipeline, t *Transport, id raft.ServerID) *pipeline {
	p := &pipeline{
		AppendPipeline: inner,
		t:              t,
		id:             id,
		idle:           newIdleGate(&t.lastIndex),
		answers:        make(chan raft.AppendFuture),
		wake:           make(chan struct{}, 1),
		done:           make(chan struct{}),
	}
	p.timer = time.AfterFunc(debounce, p.wakeUp)
	p.stopped.Go(p.push)
	p.stopped.Go(p.relay)
	return p
}

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.answers }

// relay passes answers to Raft, up to the first refusal, and discards the rest until
// the pipeline is closed.
func (p *pipeline) relay() {
	for {
		select {
		case f := <-p.AppendPipeline.Consumer():
			if p.refused.Load() {
				continue
			}
			p.refused.Store(!f.Response().Success || f.Response().Term > f.Request().Term)
			select {
			case p.answers <- f:
				if !p.refused.Load() {
					p.idle.accepted(f.Request())
				}
			case <-p.done:
				return
			}
		case <-p.done:
			return
		}
	}
}

// AppendEntries implements raft.AppendPipeline.
func (p *pipeline) AppendEntries(
	req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) (raft.AppendFuture, error) {
	if p.t.muted.Load() {
		return nil, ErrMuted
	}
	if p.idle.pause(req) {
		return nil, nil // Raft only uses the futures from Consumer.
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refused.Load() {
		return nil, errRefused
	}
	future, err := p.AppendPipeline.AppendEntries(req, resp)
	if err != nil {
		return nil, err
	}
	p.lastSent = *req
	p.lastSent.Entries = nil
	if n := len(req.Entries); n > 0 {
		p.lastSent.PrevLogEntry = req.Entries[n-1].Index
		p.lastSent.PrevLogTerm = req.Entries[n-1].Term
	}
	p.sentCommit.Store(req.LeaderCommitIndex)
	p.commitMu.Lock()
	defer p.commitMu.Unlock()
	if p.commitTerm == req.Term && p.commit > req.LeaderCommitIndex {
		p.wakeUp() // The entries were committed before they were sent to this follower.
	}
	return future, nil
}

// Close implements raft.AppendPipeline.
func (p *pipeline) Close() error {
	p.t.removePipeline(p)
	p.timer.Stop()
	err := p.AppendPipeline.Close() // This comes first, because it unblocks a sender.
	p.once.Do(func() { close(p.done) })
	p.stopped.Wait()
	return err
}

// pushCommit sends the follower the leader's commit index, now or after
// debounce.
func (p *pipeline) pushCommit(term, commit uint64, now bool) {
	if commit <= p.sentCommit.Load() {
		return
	}
	p.commitMu.Lock()
	newer := term > p.commitTerm || commit > p.commit
	if newer {
		p.commitTerm = term
		p.commit = commit
	}
	p.commitMu.Unlock()
	switch {
	case now:
		p.wakeUp()
	case newer:
		p.timer.Reset(debounce)
	}
}

func (p *pipeline) wakeUp() {
	task.Wake(p.wake)
}

// push sends commit indexes until the pipeline is closed.
func (p *pipeline) push() {
	for {
		select {
		case <-p.wake:
		case <-p.done:
			return
		}
		p.send()
	}
}

func (p *pipeline) send() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.commitMu.Lock()
	term := p.commitTerm
	commit := min(p.commit, p.lastSent.PrevLogEntry)
	p.commitMu.Unlock()
	hasNews := p.lastSent.Term == term && commit > p.sentCommit.Load()
	if !hasNews || p.t.muted.Load() || p.refused.Load() {
		return
	}
	req := p.lastSent
	req.LeaderCommitIndex = commit
	// If this fails, the connection is broken, and Raft notices that too.
	if _, err := p.AppendPipeline.AppendEntries(&req, &raft.AppendEntriesResponse{}); err == nil {
		p.sentCommit.Store(commit)
	}
}
