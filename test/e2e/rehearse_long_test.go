//go:build faults

package e2e

import (
	"bufio"
	"os"
	"strings"
	"testing"

	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// The servers have only loopback addresses here, so production uses the machine's network.
func TestRehearsalRemovesItsForkHoweverItEnds(t *testing.T) {
	dockerd.Need(t)
	s := newStall(t, startCluster(t, 1))
	s.sees(true, `"production":200,"before":200,"after":200,"worse":false`, "up", "-rehearse", "-json")
	s.sees(false, "exited with code 3", "up", "-rehearse", "-var=migration=exit 3")
	s.isUntouched()

	s.startAgent()
	for _, place := range []string{"-local", "-remote"} {
		up := s.cluster.Command(testContext(t), "up", "-rehearse", place, "-var=migration=sleep 600")
		out, err := up.StdoutPipe()
		must.NoError(t, err)
		up.Stderr = up.Stdout
		must.NoError(t, up.Start())
		isInterrupted := false
		for lines := bufio.NewScanner(out); lines.Scan(); {
			t.Log(lines.Text())
			if strings.Contains(lines.Text(), "before_release") && !isInterrupted {
				must.NoError(t, up.Process.Signal(os.Interrupt))
				isInterrupted = true
			}
		}
		if err := up.Wait(); err == nil || !isInterrupted {
			t.Errorf("with %s, the command has ended with %v; interrupted: %t", place, err, isInterrupted)
		}
		s.isUntouched()
	}
}
