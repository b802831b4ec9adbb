package asynclog

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"waypoint/test/must"
)

// slowLog is a log store whose writes the test permits one by one.
type slowLog struct {
	raft.LogStore
	writes chan error // results of the next writes
}

func (s slowLog) StoreLogs(entries []*raft.Log) error {
	if err := <-s.writes; err != nil {
		return err
	}
	return s.LogStore.StoreLogs(entries)
}

// newTestLog returns the log of a node that leads while leads is true.
func newTestLog(t *testing.T, leads *bool) (*asyncLog, slowLog) {
	disk := slowLog{raft.NewInmemStore(), make(chan error, 10)}
	l := newAsyncLog(disk, func(uint64) {})
	l.leadBy(func() bool { return *leads })
	t.Cleanup(func() {
		close(disk.writes)
		l.close()
	})
	return l, disk
}

func commands(from, to uint64) []*raft.Log {
	var list []*raft.Log
	for i := from; i <= to; i++ {
		list = append(list, &raft.Log{Index: i, Term: 2, Type: raft.LogCommand})
	}
	return list
}

// async runs wait and returns its result in a channel.
func async(wait func() error) <-chan error {
	ended := make(chan error, 1)
	go func() { ended <- wait() }()
	return ended
}

func stillWaits(t *testing.T, what string, ended <-chan error) {
	t.Helper()
	select {
	case err := <-ended:
		t.Errorf("%s was not waited for (%v)", what, err)
	case <-time.After(20 * time.Millisecond):
	}
}

func TestLeaderQueuesCommands(t *testing.T) {
	leads := true
	l, disk := newTestLog(t, &leads)
	disk.writes <- nil
	must.NoError(t, l.StoreLogs(commands(1, 2)))
	must.NoError(t, l.waitWritten(2))
	must.NoError(t, l.StoreLogs(commands(3, 4)))
	if got := l.committed(4); got != 2 {
		t.Errorf("committed up to %d", got)
	}
	var entry raft.Log
	if err := l.GetLog(4, &entry); err != nil || entry.Index != 4 {
		t.Errorf("entry %v, %v", entry, err)
	}
	if err := l.GetLog(5, &entry); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("entry 5: %v", err)
	}
	if err := l.waitWritten(2); err != nil {
		t.Errorf("what is on disk: %v", err)
	}
	written := async(func() error { return l.waitWritten(3) })
	stillWaits(t, "the disk", written)
	disk.writes <- nil
	if err := <-written; err != nil {
		t.Error(err)
	}
	if got := l.committed(4); got != 4 {
		t.Errorf("committed up to %d", got)
	}
}

func TestOnlyCommandsOfALeaderAreQueued(t *testing.T) {
	leads := true
	l, disk := newTestLog(t, &leads)
	must.NoError(t, l.StoreLogs(commands(1, 1)))
	noop := async(func() error { return l.StoreLog(&raft.Log{Index: 2, Term: 2, Type: raft.LogNoop}) })
	stillWaits(t, "a no-op", noop)
	disk.writes <- nil
	stillWaits(t, "a no-op behind a command", noop)
	disk.writes <- nil
	must.NoError(t, <-noop)
	leads = false
	follows := async(func() error { return l.StoreLogs(commands(3, 3)) })
	stillWaits(t, "a follower's entry", follows)
	disk.writes <- nil
	must.NoError(t, <-follows)
	if last, err := l.LastIndex(); err != nil || last != 3 {
		t.Errorf("the log ends at %d, %v", last, err)
	}
}

func TestQueueIsWrittenBeforeTheLogIsTruncated(t *testing.T) {
	leads := true
	l, disk := newTestLog(t, &leads)
	must.NoError(t, l.StoreLogs(commands(1, 5)))
	cut := async(func() error { return l.DeleteRange(4, 5) })
	stillWaits(t, "the write", cut)
	disk.writes <- nil
	must.NoError(t, <-cut)
	if last, err := l.LastIndex(); err != nil || last != 3 {
		t.Errorf("the log ends at %d, %v", last, err)
	}
}

func TestNothingIsWrittenAfterAFailedWrite(t *testing.T) {
	leads := true
	l, disk := newTestLog(t, &leads)
	broken := errors.New("input/output error")
	must.NoError(t, l.StoreLogs(commands(1, 1)))
	disk.writes <- broken
	if err := l.waitWritten(1); !errors.Is(err, broken) {
		t.Errorf("written: %v", err)
	}
	if err := l.StoreLogs(commands(2, 2)); !errors.Is(err, broken) {
		t.Errorf("a further command: %v", err)
	}
	if _, err := l.LastIndex(); !errors.Is(err, broken) {
		t.Errorf("the end of the log: %v", err)
	}
}
