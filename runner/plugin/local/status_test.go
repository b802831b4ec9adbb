package local

import (
	"os"
	"syscall"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

// Status reads the log of each instance that has ended. With pipes as the logs of two of them, the test holds it up
// while the third ends.
func TestInstanceThatEndsDuringStatusHasItsReason(t *testing.T) {
	b := newFixture(t)
	b.write("app", "#!/bin/sh\nexec sleep 300\n")
	b.deploy(b.request("d1", 3, func(body *Body) { body.Log = "none" }))
	deployment, procs, dir := b.deployment("d1"), b.record("d1").Processes, b.platform.dir("d1")
	kill := func(i int) {
		must.NoError(t, syscall.Kill(procs[i].PID, syscall.SIGKILL))
		wait.For(t, 20*time.Second, "the instance to end", func() bool { return !procs[i].alive() })
	}
	letRead := func(i int) {
		wait.For(t, 20*time.Second, "Status to open the log", func() bool {
			pipe, err := os.OpenFile(logPath(dir, i), os.O_WRONLY|syscall.O_NONBLOCK, 0)
			return err == nil && pipe.Close() == nil
		})
	}
	for i := range 2 {
		kill(i)
		must.NoError(t, syscall.Mkfifo(logPath(dir, i), 0o600))
	}
	result := make(chan []plugin.InstanceStatus, 1)
	go func() {
		list, _ := b.platform.Status(t.Context(), &deployment)
		result <- list
	}()
	letRead(0)
	kill(2)
	letRead(1)
	if list := <-result; len(list) != 3 || list[2].Reason != `was killed by signal "killed"` {
		t.Errorf("the instances are %+v", list)
	}
}
