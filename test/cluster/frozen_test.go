package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/internal/liveness"
	"waypoint/test/harness"
)

// TestRemoteJobDoesNotWaitForAFrozenNode freezes the node that is the runner's home, and that gets the copies of the
// first node's uploads. Both must give it up because of their probes, which is long before the pings of gRPC fail.
func TestRemoteJobDoesNotWaitForAFrozenNode(t *testing.T) {
	t.Parallel()
	p := startProcesses(t)
	first, frozen := p.Nodes[0], p.Nodes[1]
	_, err := harness.Deploy(t.Context(), p.Cluster, "shop")
	p.check(err)
	runnerLog, err := os.Create(filepath.Join(t.TempDir(), "runner.log"))
	p.check(err)
	defer runnerLog.Close()
	agent := p.Command(t.Context(), "runner", "agent", "-addr="+frozen.Addr)
	agent.Stderr = runnerLog
	p.check(agent.Start())
	t.Cleanup(func() { _ = agent.Wait() }) // The test's context ends the runner.
	up := func(when string) {
		begun := time.Now()
		_, err := p.Run(t.Context(), "up", "-remote", "-force", "-addr="+first.Addr)
		p.check(err)
		t.Logf("up took %s %s", time.Since(begun), when)
	}

	up("before the freeze")
	frozen.Signal(syscall.SIGSTOP)
	defer frozen.Signal(syscall.SIGCONT)
	up("right after the freeze")
	up("the next time")
	for _, path := range []string{first.Log, runnerLog.Name()} {
		log, err := os.ReadFile(path)
		p.check(err)
		if !strings.Contains(string(log), liveness.ErrSilent.Error()) {
			t.Errorf("%s does not say that the node is silent:\n%s", path, log)
		}
	}
}
