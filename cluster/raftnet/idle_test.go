package raftnet

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// accepting is a pipeline to a follower that accepts every message.
type accepting chan raft.AppendFuture

func (a accepting) AppendEntries(req *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	f := success{req: req}
	a <- f
	return f, nil
}

func (a accepting) Consumer() <-chan raft.AppendFuture { return a }
func (a accepting) Close() error                       { return nil }

type success struct {
	raft.AppendFuture
	req *raft.AppendEntriesRequest
}

func (s success) Request() *raft.AppendEntriesRequest { return s.req }
func (s success) Response() *raft.AppendEntriesResponse {
	return &raft.AppendEntriesResponse{Success: true}
}

func TestIdlePipelinePauses(t *testing.T) {
	const every = 60 * time.Millisecond
	for name, tt := range map[string]struct {
		event func(*Transport)
		pause time.Duration
	}{
		"heartbeats are answered": {func(tr *Transport) { tr.record("b", 4, 8, nil) }, keepAlive},
		"heartbeats fail":         {func(tr *Transport) { tr.record("b", 4, 0, errDown) }, every},
		"heartbeats stall":        {func(*Transport) {}, heartbeatOverdue},
		"leadership ends":         {func(tr *Transport) { tr.record("b", 3, 8, nil) }, every},
		"the log grows":           {func(tr *Transport) { tr.Appending(9) }, every},
	} {
		synctest.Test(t, func(t *testing.T) {
			tr := newTransport(t, newWire(), nil)
			tr.node.Leads = func(_ raft.ServerID, term uint64) bool { return term == 4 }
			tr.Appending(8)
			p := newPipeline(make(accepting), tr, "b")
			defer p.Close()
			tr.pipelines["b"] = p
			send := func(commit uint64, pause time.Duration) {
				t.Helper()
				begun := time.Now()
				f, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: 4, PrevLogEntry: 8, LeaderCommitIndex: commit}, nil)
				if took := time.Since(begun); err != nil || took != pause || (f == nil) != (pause > 0) {
					t.Fatalf("%s: paused for %v, want %v; sent %v, error %v", name, took, pause, f != nil, err)
				}
				if f != nil {
					<-p.Consumer()
					synctest.Wait()
				}
			}
			send(7, 0)
			send(7, 0) // the commit index can rise without a new entry
			send(8, 0)
			for at := every; at < 2*keepAlive; at += every {
				time.AfterFunc(at, func() { tt.event(tr) })
			}
			send(8, tt.pause)
			send(8, 0)
		})
	}
}
