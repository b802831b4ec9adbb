package entrypoint

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"waypoint/test/must"
)

// Without an entrypoint, and as the first process of a container, only the command gets the signal. What is behind it must
// not get it again and again.
func TestWorkerFinishesItsTask(t *testing.T) {
	folder, err := filepath.Abs("testdata/worker")
	must.NoError(t, err)
	node := "node " + folder + "/worker.js"
	for name, command := range map[string][]string{
		"alone":                   strings.Fields(node),
		"behind npm start":        {"npm", "--prefix=" + folder, "start"},
		"behind a shell":          {"sh", "-c", node + "; exit"},
		"behind a script of bash": {"bash", "-c", "sh -c '" + node + "; exit'; exit"},
	} {
		for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
			t.Run(name+", "+nameOf(sig), func(t *testing.T) {
				t.Parallel()
				p := start(t, launch{env: []string{"HOME=" + t.TempDir(), "npm_config_update_notifier=false"}}, command...)
				p.waitForStdout("working")
				p.signal(sig)
				p.code()
				if !strings.Contains(p.out.String(), "task finished") {
					t.Error("the task was lost")
				}
			})
		}
	}
}
