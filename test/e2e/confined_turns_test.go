package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/must"
)

const appWithData = `project = "turns"
app "store" {
  build {
    use "docker-ref" { image = "BOX" }
  }
  deploy {
    use "docker" {
      command = ["sh", "-c", "exec httpd -f -p $PORT"]
      volumes = ["files:/data"]
    }
  }
}
`

func TestAnAdminAndALimitedTokenTakeTurnsWithoutRestarts(t *testing.T) {
	dockerd.Need(t)
	ctx := testContext(t)
	c := startForContainers(t)
	startRunner(t, ctx, c)
	c.WorkDir = t.TempDir()
	file := strings.Replace(appWithData, "BOX", dockerd.Unpublished(t, "busybox"), 1)
	must.NoError(t, os.WriteFile(filepath.Join(c.WorkDir, "waypoint.hcl"), []byte(file), 0o600))
	ci := "-token=" + strings.TrimSpace(mustRun(t, c, ctx, "token", "create", "-subject=ci", "-project=turns"))
	up := func(want string, flags ...string) {
		t.Helper()
		harness.Prints(t, c.Command(ctx, append([]string{"up", "-remote"}, flags...)...), 0, want)
	}
	// In t.Cleanup, the runner would be gone.
	defer mustRun(t, c, ctx, "workspace", "destroy", "default", "-confirm=default")

	up("v1")
	up("stop v1 before v2 starts", ci) // This confines the app.
	up("v2 has not changed")
	up("v2 has not changed", ci)
	mustRun(t, c, ctx, "project", "allow", "machine-addresses")
	up("stop v2 before v3 starts", ci)
}
