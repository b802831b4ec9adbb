package local

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

// envHelper is the directory of a fixture for the process that deploys in
// TestKilledRunnerLeavesNothing.
const envHelper = "WAYPOINT_TEST_DEPLOY_IN"

// TestDeployHelper is not a test: it deploys in a process that is killed.
func TestDeployHelper(t *testing.T) {
	dir := os.Getenv(envHelper)
	if dir == "" {
		t.Skip("runs only in a process of its own")
	}
	b := &fixture{T: t, dir: dir, platform: New(Config{StateDir: filepath.Join(dir, "state")})}
	fmt.Println("begin")
	_, err := b.platform.Deploy(context.Background(), b.request("d1", 3, nil))
	fmt.Println("end", err)
}

// TestKilledRunnerLeavesNothing kills the runner ever later, until it has deployed.
func TestKilledRunnerLeavesNothing(t *testing.T) {
	b := newFixture(t)
	interrupted := 0
	for delay := time.Duration(0); ; delay += delay/4 + time.Millisecond {
		if deployed := b.deployKilledAfter(delay); deployed {
			break
		}
		interrupted++
		b.destroy("d1")
		b.nothingLeft()
	}
	b.destroy("d1")
	b.nothingLeft()
	if interrupted == 0 {
		t.Error("no deployment was interrupted")
	}
}

// deployKilledAfter deploys in another process, which is killed after the delay. It
// returns whether the deployment had succeeded by then.
func (b *fixture) deployKilledAfter(delay time.Duration) bool {
	b.Helper()
	cmd := exec.Command(os.Args[0], "-test.run=^TestDeployHelper$")
	cmd.Env = append(os.Environ(), envHelper+"="+b.dir)
	out, err := cmd.StdoutPipe()
	must.NoError(b, err)
	must.NoError(b, cmd.Start())
	defer func() { _ = cmd.Wait() }() // it was killed
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		switch lines.Text() {
		case "begin":
			time.AfterFunc(delay, func() { _ = cmd.Process.Kill() })
		case "end <nil>":
			return true
		}
	}
	return false
}

// nothingLeft waits until no process of the deployment is left: an instance that was not
// recorded ends by itself. The deployment has no directory then.
func (b *fixture) nothingLeft() {
	b.Helper()
	wait.For(b.T, 20*time.Second, "the instances to end", func() bool {
		environs, err := filepath.Glob("/proc/[0-9]*/environ")
		must.NoError(b, err)
		for _, path := range environs {
			if text, err := os.ReadFile(path); err == nil && bytes.Contains(text, []byte("DIR="+b.dir+"\x00")) {
				return false
			}
		}
		return true
	})
	if _, err := os.Stat(b.platform.dir("d1")); !os.IsNotExist(err) {
		b.Errorf("the directory still exists: %v", err)
	}
}
