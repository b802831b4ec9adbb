package raftnet

import (
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"waypoint/test/must"
)

// wire is a transport whose incoming messages a test makes.
type wire struct {
	*raft.InmemTransport
	rpcs    chan raft.RPC
	beat    func(raft.RPC)
	lastLog uint64
	down    atomic.Bool // no answers
}

var errDown = errors.New("connection refused")

func newWire() *wire {
	_, inner := raft.NewInmemTransport("a")
	return &wire{InmemTransport: inner, rpcs: make(chan raft.RPC)}
}

func (w *wire) Consumer() <-chan raft.RPC             { return w.rpcs }
func (w *wire) SetHeartbeatHandler(fn func(raft.RPC)) { w.beat = fn }

func (w *wire) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, _ *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if w.down.Load() {
		return errDown
	}
	resp.LastLog = w.lastLog
	return nil
}

func (w *wire) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return idle{}, nil
}

func (w *wire) InstallSnapshot(raft.ServerID, raft.ServerAddress, *raft.InstallSnapshotRequest, *raft.InstallSnapshotResponse, io.Reader) error {
	return nil
}

func (w *wire) CloseStreams() {}

type idle struct{ raft.AppendPipeline }

func (idle) Consumer() <-chan raft.AppendFuture { return nil }

func (idle) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	return nil, nil
}

// leaderNode is a node that leads in every term.
func leaderNode(quiet func(uint64, func()) bool) Node {
	return Node{
		HandleIfFollowing: quiet,
		Leads:             func(raft.ServerID, uint64) bool { return true },
	}
}

func newTransport(t *testing.T, w *wire, quiet func(uint64, func()) bool) *Transport {
	t.Helper()
	tr := NewTransport(w, leaderNode(quiet))
	t.Cleanup(func() { tr.Close() })
	return tr
}

func TestOnlyHeartbeatsThatChangeNothingBypassTheMainThread(t *testing.T) {
	w := newWire()
	tr := newTransport(t, w, func(term uint64, handle func()) bool {
		if term != 5 {
			return false
		}
		handle()
		return true
	})
	var fast []uint64
	tr.SetHeartbeatHandler(func(rpc raft.RPC) { fast = append(fast, rpc.Command.(*raft.AppendEntriesRequest).Term) })

	w.beat(raft.RPC{Command: &raft.AppendEntriesRequest{Term: 5}})
	if len(fast) != 1 {
		t.Error("a heartbeat that changes nothing was queued for the main thread")
	}

	go w.beat(raft.RPC{Command: &raft.AppendEntriesRequest{Term: 6}})
	rpc := <-tr.Consumer()
	if got := rpc.Command.(*raft.AppendEntriesRequest).Term; got != 6 {
		t.Errorf("the main thread got term %d", got)
	}
	if len(fast) != 1 {
		t.Error("a heartbeat with a newer term bypassed the main thread")
	}
}

func TestOtherMessagesReachTheMainThread(t *testing.T) {
	w := newWire()
	tr := newTransport(t, w, nil)
	go func() { w.rpcs <- raft.RPC{Command: &raft.RequestVoteRequest{Term: 9}} }()
	if rpc := <-tr.Consumer(); rpc.Command.(*raft.RequestVoteRequest).Term != 9 {
		t.Error("another message arrived")
	}
}

func TestAnswersAreRecordedAsContact(t *testing.T) {
	w := newWire()
	w.lastLog = 17
	tr := newTransport(t, w, nil)
	if _, ok := tr.Contact("b"); ok {
		t.Error("contact without an answer")
	}
	before := time.Now()
	must.NoError(t, tr.AppendEntries("b", "b", &raft.AppendEntriesRequest{}, &raft.AppendEntriesResponse{}))
	c, ok := tr.Contact("b")
	if !ok || c.LastLog != 17 || c.At.Before(before) {
		t.Errorf("contact %v, %v", c, ok)
	}
}

// The library would retry with a growing backoff.
func TestEntriesForAnUnreachableNodeWaitUntilItAnswers(t *testing.T) {
	w := newWire()
	tr := newTransport(t, w, nil)
	var leads atomic.Bool
	leads.Store(true)
	tr.node.Leads = func(_ raft.ServerID, term uint64) bool { return leads.Load() || term != 4 }
	send := func(term uint64) <-chan error {
		done := make(chan error, 1)
		go func() {
			done <- tr.AppendEntries("b", "b", &raft.AppendEntriesRequest{Term: term, PrevLogEntry: 9}, &raft.AppendEntriesResponse{})
		}()
		return done
	}
	w.down.Store(true)
	if err := <-send(4); !errors.Is(err, errDown) {
		t.Fatalf("the first: %v", err)
	}
	if _, err := tr.Beat("b", 4); !errors.Is(err, errDown) {
		t.Fatalf("a heartbeat: %v", err)
	}
	waiting := send(4)
	select {
	case err := <-waiting:
		t.Fatalf("the second did not wait: %v", err)
	case <-time.After(3 * recheckEvery):
	}
	w.down.Store(false)
	if _, err := tr.Beat("b", 4); err != nil {
		t.Fatal(err)
	}
	if err := <-waiting; err != nil {
		t.Errorf("when it was back: %v", err)
	}

	w.down.Store(true)
	<-send(4)
	waiting = send(4)
	leads.Store(false)
	if err := <-waiting; !errors.Is(err, errNotLeader) {
		t.Errorf("after it stopped leading: %v", err)
	}
	if err := <-send(5); !errors.Is(err, errDown) {
		t.Errorf("the leader of the next term: %v", err)
	}
}

func TestMutedTransportSendsNothing(t *testing.T) {
	tr := newTransport(t, newWire(), nil)
	pipe, err := tr.AppendEntriesPipeline("b", "b")
	must.NoError(t, err)
	tr.Mute()
	if err := tr.AppendEntries("b", "b", &raft.AppendEntriesRequest{}, nil); !errors.Is(err, ErrMuted) {
		t.Errorf("heartbeat: %v", err)
	}
	if _, err := pipe.AppendEntries(nil, nil); !errors.Is(err, ErrMuted) {
		t.Errorf("entry: %v", err)
	}
	if _, err := tr.Beat("b", 1); !errors.Is(err, ErrMuted) {
		t.Errorf("heartbeat: %v", err)
	}
	if err := tr.InstallSnapshot("b", "b", &raft.InstallSnapshotRequest{}, nil, nil); !errors.Is(err, ErrMuted) {
		t.Errorf("snapshot: %v", err)
	}
}

func TestClosedTransportReleasesHeartbeats(t *testing.T) {
	w := newWire()
	tr := NewTransport(w, leaderNode(func(uint64, func()) bool { return false }))
	tr.SetHeartbeatHandler(func(raft.RPC) {})
	ended := make(chan struct{})
	go func() {
		w.beat(raft.RPC{Command: &raft.AppendEntriesRequest{Term: 1}})
		close(ended)
	}()
	must.NoError(t, tr.Close())
	<-ended
}

func TestClosedStreamClosesItsConnections(t *testing.T) {
	inbound := make(chan net.Conn, 2)
	s := NewStream("a", inbound, nil)
	if s.Addr().String() != "a" {
		t.Errorf("the Raft address is %v", s.Addr())
	}
	near, far := net.Pipe()
	inbound <- near
	if _, err := s.Accept(); err != nil {
		t.Fatal(err)
	}
	must.NoError(t, s.Close())
	if _, err := far.Read(make([]byte, 1)); err == nil {
		t.Error("the connection is still open")
	}
	if _, err := s.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("accept: %v", err)
	}
}
