package exec

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"waypoint/api/execpb"
	"waypoint/entrypoint/child"
	"waypoint/errs"
	"waypoint/internal/wait"
	"waypoint/internal/window"
	"waypoint/test/must"
)

const testTimeout = 20 * time.Second

func TestSessionThatIsSlowToStartDoesNotBlockOthers(t *testing.T) {
	release := make(chan struct{})
	reaper := child.NewReaper(func(string, []string, *os.ProcAttr) (int, error) {
		<-release
		return 0, os.ErrNotExist
	})
	s := New(Config{InstanceID: "i", Reaper: reaper})
	ctx, cancel := context.WithCancelCause(t.Context())
	st := &stream{ctx: ctx, cancel: cancel}
	open := &execpb.Open{Argv: []string{t.TempDir() + "/missing"}}
	slow := make(chan error, 1)
	go func() {
		_, err := s.startOrResume(ctx, "slow", open, st)
		slow <- err
	}()
	wait.For(t, testTimeout, "the session to start", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.byID) == 1
	})
	if _, err := s.startOrResume(ctx, "slow", open, st); !errs.Is(err, errs.AlreadyExists) {
		t.Errorf("opened twice: %v", err)
	}
	if _, err := s.startOrResume(ctx, "slow", &execpb.Open{Resume: &execpb.Resume{}}, st); !errs.Is(err, errs.NotFound) {
		t.Errorf("resumed: %v", err)
	}
	if _, err := s.startOrResume(ctx, "other", &execpb.Open{}, st); !errs.Is(err, errs.Invalid) {
		t.Errorf("another session: %v", err)
	}
	close(release)
	if err := <-slow; !errs.Is(err, errs.Invalid) {
		t.Errorf("started: %v", err)
	}
	if len(s.byID) != 0 || len(s.running) != 0 {
		t.Error("a session is left")
	}
	s.free.Stop()
}

// The read deadline of an exited command's output may pass while this process is
// not scheduled.
func TestAvailableOutputIsReadAfterTheDeadline(t *testing.T) {
	from, to, err := os.Pipe()
	must.NoError(t, err)
	defer from.Close()
	defer to.Close() // open: there is no end of file
	const size = 50_000
	if _, err := to.Write(make([]byte, size)); err != nil {
		t.Fatal(err)
	}
	out := &output{file: from}
	deadline := time.Now().Add(time.Hour)
	out.deadline.Store(&deadline)
	must.NoError(t, from.SetReadDeadline(time.Now().Add(-time.Second)))
	s := newSession("s", "i", &execpb.Open{}, &command{outputs: []*output{out}}, nil)
	s.copyOutput(0)
	if got := s.outputs[0].Buffered(); got != size {
		t.Errorf("%d bytes, want %d", got, size)
	}
}

func TestPanicEndsTheSessionOnly(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	withRecover(cancel, func() { panic("defect") })()
	if cause := context.Cause(ctx); cause == nil || !strings.Contains(cause.Error(), "defect") {
		t.Errorf("cause is %v", cause)
	}
}

func TestInputBeyondTheWindowIsDropped(t *testing.T) {
	s := newSession("s", "i", &execpb.Open{}, &command{closing: make(chan struct{}, 1)}, nil)
	var refused error
	for at := 0; at < 8*window.Size; at += window.MaxBlock {
		if err := s.handleInput(uint64(at), make([]byte, window.MaxBlock)); err != nil {
			refused = err
			s.fail(err)
		}
	}
	if !errs.Is(refused, errs.Exhausted) {
		t.Errorf("refused with %v", refused)
	}
	if n := s.stdin.Len(); n > window.Size {
		t.Errorf("%d bytes are kept", n)
	}
}
