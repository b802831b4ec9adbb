package e2e

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// TestWorkerInAContainerFinishesItsTask stops a container as its engine does. Its programs are those of this machine.
func TestWorkerInAContainerFinishesItsTask(t *testing.T) {
	dockerd.Need(t)
	folder, err := filepath.Abs("../entrypoint/testdata/worker")
	must.NoError(t, err)
	container := dockerd.Docker(t, "run", "--detach", "--network=none", "--volume=/:/host:ro", "--tmpfs=/host/tmp", "--env=HOME=/tmp",
		"--volume="+folder+":/host/tmp/worker:ro",
		"--volume="+filepath.Join(binDir, "waypoint-entrypoint")+":/waypoint-entrypoint:ro", "--entrypoint=/waypoint-entrypoint",
		"busybox", "chroot", "/host", "npm", "--prefix=/tmp/worker", "start")
	defer dockerd.Docker(t, "rm", "--force", container)
	log := func() string { return dockerd.Docker(t, "logs", container) }
	err = harness.Until(testContext(t), time.Minute, func() error {
		if !strings.Contains(log(), "working") {
			return context.DeadlineExceeded
		}
		return nil
	})
	if err != nil {
		t.Fatalf("the worker does not start:\n%s", log())
	}
	dockerd.Docker(t, "stop", "--time=30", container)
	if !strings.Contains(log(), "task finished") {
		t.Errorf("the task was lost:\n%s", log())
	}
}
