package install

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// binDir holds the binaries of this run. It is set once, before any test.
var binDir string

func TestMain(m *testing.M) { os.Exit(harness.Main(&binDir, m.Run)) }

func TestMakeInstall(t *testing.T) { onMachine(t, "make.sh", binDir) }

func TestInstallScript(t *testing.T) { onMachine(t, "download.sh") }

// onMachine runs a script of testdata on a throwaway copy of this machine. Its processes end with it.
func onMachine(t *testing.T, script string, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), wait.Scaled(5*time.Minute))
	defer cancel()
	source, err := filepath.Abs("../..")
	must.NoError(t, err)
	namespaces := []string{"--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"}
	cmd := exec.CommandContext(ctx, "unshare", append(append(namespaces, "bash", "testdata/machine.sh", source, script), args...)...)
	cmd.Env = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/run/home"}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	t.Logf("%s", out)
}
