package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/harness"
	"waypoint/test/must"
)

const taskProject = `project  = "shop"
parallel = true
variable "code" { default = 0 }
app "web" {
  depends_on = { migrate = "completed" }
  url { enabled = false }
  health { command = ["true"] }
  deploy {
    use "local" { command = ["sleep", "6000"] }
  }
}
app "migrate" {
  task = true
  deploy {
    use "local" { command = ["sh", "-c", "echo run >>${path.project}/runs; echo 2 tables; exit ${var.code}"] }
  }
}
`

// wantRuns checks how many lines a command has added to a file in the project's directory.
func wantRuns(t *testing.T, c *harness.Cluster, file string, want int) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(c.WorkDir, file))
	must.NoError(t, err)
	if got := strings.Count(string(text), "\n"); got != want {
		t.Fatalf("%s: %d runs, not %d", file, got, want)
	}
}

func wantInOutput(t *testing.T, out string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(out, text) {
			t.Errorf("%q is missing in\n%s", text, out)
		}
	}
}

func TestTaskRunsOnceForEachUp(t *testing.T) {
	ctx := testContext(t)
	c := startCluster(t, 1, func(c *harness.Cluster) { c.AnyPort = true })
	c.WorkDir = t.TempDir()
	must.NoError(t, os.WriteFile(filepath.Join(c.WorkDir, "waypoint.hcl"), []byte(taskProject), 0o600))
	destroyLater(t, c)
	wantInOutput(t, mustRun(t, c, ctx, "up"), "migrate | 2 tables", "completed with exit code 0")
	mustRun(t, c, ctx, "up")
	mustRun(t, c, ctx, "rollback")
	wantRuns(t, c, "runs", 2)
	wantInOutput(t, mustRun(t, c, ctx, "status"), "completed", "1 of 1 instance ready")

	out, err := c.Run(ctx, "up", "-var=code=3")
	if err == nil {
		t.Fatalf("a task that fails did not fail the job:\n%s", out)
	}
	wantInOutput(t, out, "migrate | 2 tables", "exited with code 3", "deploy web: skipped, it depends on migrate")
	wantRuns(t, c, "runs", 3)
}
