package local

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

// envExitPipe makes the test binary an app that ends its first thread at once, and the others when this pipe is opened.
const envExitPipe = "WAYPOINT_TEST_EXIT_PIPE"

// Only initialization is sure to run on the first thread.
var _ = exitFirstThread(os.Getenv(envExitPipe))

func exitFirstThread(pipe string) error {
	if pipe == "" {
		return nil
	}
	go func() {
		_, _ = os.ReadFile(pipe)
		syscall.Exit(3)
	}()
	_, _, errno := syscall.Syscall(syscall.SYS_EXIT, 0, 0, 0)
	return errno
}

// Any process with threads can be in this state for a moment when it exits.
func TestInstanceEndsWithItsLastThread(t *testing.T) {
	b := newFixture(t)
	self, err := os.Executable()
	must.NoError(t, err)
	pipe := filepath.Join(b.dir, "exit")
	must.NoError(t, syscall.Mkfifo(pipe, 0o600))
	b.deploy(b.request("d1", 1, func(body *Body) { body.Command, body.Env[envExitPipe] = []string{self}, pipe }))
	deployment, pid := b.deployment("d1"), b.record("d1").Processes[0].PID
	status := func() plugin.InstanceStatus {
		list, err := b.platform.Status(t.Context(), &deployment)
		must.NoError(t, err)
		return list[0]
	}
	wait.For(t, time.Minute, "the first thread to end", func() bool {
		stat, err := readStat(pid)
		return err == nil && stat.state == 'Z'
	})
	if got := status(); got.State == plugin.InstanceFailed {
		t.Errorf("with threads left, the instance %s", got.Reason)
	}
	must.NoError(t, os.WriteFile(pipe, nil, 0o600))
	var got plugin.InstanceStatus
	wait.For(t, time.Minute, "the instance to end", func() bool {
		got = status()
		return got.State == plugin.InstanceFailed
	})
	if got.Reason != "exited with code 3" {
		t.Errorf("the instance %s", got.Reason)
	}
}
