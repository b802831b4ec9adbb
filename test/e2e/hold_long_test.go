//go:build faults

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"waypoint/internal/task"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// heldProject answers with its version, and exits after some seconds.
const heldProject = `project = "held"
app "web" {
  build {
    use "exec" {
      command = ["sh", "-c", "mkdir -p out; echo %[1]s >out/index.html"]
      output  = "out"
    }
  }
  deploy {
    use "local" {
      command = ["sh", "-c", "cd $0; exec timeout %[2]d busybox httpd -f -p 127.0.0.1:$PORT", artifact.path]
    }
  }
}
`

func TestVisitorsSeeOnlyCommittedVersions(t *testing.T) {
	c := startCluster(t, 3, func(c *harness.Cluster) { c.AnyPort = true })
	ctx := testContext(t)
	c.WorkDir = t.TempDir()
	e := editor{c, t}
	write := func(version string, seconds int) {
		text := fmt.Appendf(nil, heldProject, version, seconds)
		must.NoError(t, os.WriteFile(filepath.Join(c.WorkDir, "waypoint.hcl"), text, 0o600))
	}
	write("first", 600)
	destroyLater(t, c)
	e.sees("up")

	// visit sends requests while a function runs. A good version must answer each of them.
	visit := func(nodes []*harness.Node, during func()) {
		var over atomic.Bool
		var visitors sync.WaitGroup
		defer visitors.Wait()
		defer over.Store(true)
		for _, node := range nodes {
			visitors.Go(func() {
				for !over.Load() && task.Sleep(ctx, 20*time.Millisecond) == nil {
					if page, err := node.Get(ctx, "web.localhost"); err != nil || strings.Contains(page, "bad") {
						t.Errorf("%s has answered %q: %v", node.Name, page, err)
						return
					}
				}
			})
		}
		during()
	}
	write("bad", 7)
	visit(c.Nodes, func() { e.isRefused("up -atomic", "all apps and data are as before") })
	must.NoError(t, pageHas(ctx, c.Nodes[0], "first"))

	// The frozen server misses the whole update. The app has its stream at another one.
	frozen := c.Nodes[2]
	mustRun(t, c, ctx, "operator", "upgrade", "drain", frozen.Name)
	frozen.Signal(syscall.SIGSTOP)
	defer frozen.Signal(syscall.SIGCONT)
	write("second", 600)
	visit(c.Nodes[:2], func() { t.Log(mustRun(t, c, ctx, "up", "-atomic")) })
	frozen.Signal(syscall.SIGCONT)
	for _, node := range c.Nodes {
		must.NoError(t, pageHas(ctx, node, "second"))
	}
}
