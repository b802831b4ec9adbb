package consensus

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// memorySink stores a snapshot in memory.
type memorySink struct {
	raft.SnapshotSink
	written string
}

func (m *memorySink) Write(p []byte) (int, error) {
	m.written += string(p)
	return len(p), nil
}

// twoWrites writes twice.
type twoWrites struct{ raft.FSMSnapshot }

func (twoWrites) Persist(sink raft.SnapshotSink) error {
	for _, part := range []string{"a", "b"} {
		if _, err := sink.Write([]byte(part)); err != nil {
			return err
		}
	}
	return nil
}

func TestPacedSnapshotIsComplete(t *testing.T) {
	sink := &memorySink{}
	if err := (pacedSnapshot{twoWrites{}, nil}).Persist(sink); err != nil || sink.written != "ab" {
		t.Errorf("%q was written, error %v", sink.written, err)
	}
}

func TestSnapshotWriterPausesAsLongAsItWorks(t *testing.T) {
	var pauses []time.Duration
	s := &pacedSink{&memorySink{}, &pacer{pause: func(d time.Duration) { pauses = append(pauses, d) }}}
	for _, worked := range []time.Duration{time.Millisecond, time.Hour} {
		s.resumed = time.Now().Add(-worked)
		if _, err := s.Write([]byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	if pauses[0] < time.Millisecond || pauses[1] != maxPause {
		t.Errorf("pauses are %v", pauses)
	}
}

// restoring reads all that it restores.
type restoring struct{ raft.FSM }

func (restoring) Restore(r io.ReadCloser) error {
	_, err := io.ReadAll(r)
	return err
}

func TestSnapshotsAreGivenUpWhenTheNodeStops(t *testing.T) {
	stopping := make(chan struct{})
	close(stopping)
	sink := &memorySink{}
	if err := (pacedSnapshot{twoWrites{}, stopping}).Persist(sink); !errors.Is(err, errStopping) || sink.written != "a" {
		t.Errorf("%q was written, error %v", sink.written, err)
	}
	if err := (replicaFSM{FSM: restoring{}, stopping: stopping}).Restore(io.NopCloser(strings.NewReader("ab"))); !errors.Is(err, errStopping) {
		t.Errorf("restore: %v", err)
	}
}
