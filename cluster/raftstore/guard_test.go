package raftstore

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"waypoint/test/must"
)

// envStopped is set for the process that a test stops while it writes.
const envStopped = "GUARD_TEST_STOPPED"

const stoppedLimit = time.Second // for its write

func TestMain(m *testing.M) {
	if os.Getenv(envStopped) != "" {
		err := NewGuard(stoppedLimit, func(error) {}).Do("write", func() error {
			_, _ = os.Stdout.WriteString("writing")
			_, err := io.Copy(io.Discard, os.Stdin)
			return err
		})
		if err != nil {
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// A machine that is moved or suspended stops its processes for a while.
func TestTimeOfAStoppedProcessDoesNotCount(t *testing.T) {
	t.Parallel()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), envStopped+"=1")
	in, err := cmd.StdinPipe()
	must.NoError(t, err)
	out, err := cmd.StdoutPipe()
	must.NoError(t, err)
	must.NoError(t, cmd.Start())
	if _, err := io.ReadFull(out, make([]byte, len("writing"))); err != nil {
		t.Fatal(err)
	}
	must.NoError(t, cmd.Process.Signal(syscall.SIGSTOP))
	<-time.After(2 * stoppedLimit)
	must.NoError(t, errors.Join(in.Close(), cmd.Process.Signal(syscall.SIGCONT)))
	if err := cmd.Wait(); err != nil {
		t.Errorf("the write failed: %v", err)
	}
}

func TestFirstFailedWriteIsFatal(t *testing.T) {
	var fatal []error
	g := NewGuard(time.Minute, func(err error) { fatal = append(fatal, err) })
	sick := errors.New("fsync: input/output error")
	if err := g.Do("write", func() error { return sick }); !errors.Is(err, sick) {
		t.Errorf("got %v", err)
	}
	err := g.Do("write", func() error { t.Error("wrote again after a failure"); return nil })
	if !errors.Is(err, sick) {
		t.Errorf("got %v", err)
	}
	if len(fatal) != 1 || !errors.Is(fatal[0], sick) {
		t.Errorf("fatal errors: %v", fatal)
	}
}

func TestHangingWriteIsFatalWhileItHangs(t *testing.T) {
	fatal := make(chan error)
	g := NewGuard(time.Millisecond, func(err error) { fatal <- err })
	err := g.Do("write", func() error {
		<-fatal
		return nil
	})
	if err == nil {
		t.Error("a write that hung was reported as successful")
	}
}

func TestASlowWriteStallsUntilItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGuard(10*time.Second, func(err error) { t.Error(err) })
		must.NoError(t, g.Do("write", func() error {
			for _, want := range []bool{false, true, true} {
				<-time.After(900 * time.Millisecond)
				if g.Stalls() != want {
					t.Errorf("at %s, Stalls is %t, want %t", time.Now().Format("05.0"), !want, want)
				}
			}
			return nil
		}))

		if g.Stalls() {
			t.Error("the disk stalls after the end of the write")
		}
	})
}
