package harness

import (
	"fmt"
	"os"
	"syscall"
	"testing"
)

// Main is for TestMain: it builds all programs in a temporary folder, stores its path in bin,
// and returns the exit code of run.
func Main(bin *string, run func() int, tags ...string) int {
	var err error
	if *bin, err = os.MkdirTemp("", "waypoint-bin-"); err == nil {
		defer os.RemoveAll(*bin)
		err = Build(*bin, tags...)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return run()
}

// ForTest prepares a cluster on free ports that ends with the test. If that has failed, it logs
// the last lines of each node.
func ForTest(t *testing.T, bin string) *Cluster {
	c := New(bin, t.TempDir())
	c.AnyPort = true
	t.Cleanup(func() {
		for _, n := range c.Nodes {
			n.Signal(syscall.SIGCONT) // what the test has stopped and not continued
		}
		if err := Stop(c); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			for _, n := range c.Nodes {
				t.Logf("the last lines of %s:\n%s", n.Name, n.LastLog(40))
			}
		}
	})
	return c
}
