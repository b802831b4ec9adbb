package e2e

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func TestAWorkspaceGetsNothingOfOneThatWasDestroyedByForce(t *testing.T) {
	u := newVolumeUser(t)
	runOn := func(host string, env ...string) (stop func()) {
		agent := u.cluster.Command(context.Background(), "runner", "agent", "-host="+host)
		agent.Env = append(agent.Env, env...)
		must.NoError(t, agent.Start())
		stop = sync.OnceFunc(func() {
			_ = agent.Process.Signal(os.Interrupt)
			_ = agent.Wait() // Its exit code is not what is tested.
		})
		t.Cleanup(stop)
		wait.For(t, time.Minute, "the only runner to be on "+host, func() bool {
			list, _ := u.cluster.Run(t.Context(), "runner", "list")
			for line := range strings.Lines(list) {
				if strings.Contains(line, " attached") {
					return strings.Contains(line, host) && strings.Count(list, " attached") == 1
				}
			}
			return false
		})
		return stop
	}
	inDemo := func(script string) {
		u.sees(true, "", "exec", "-workspace=demo", "-app=web", "--", "sh", "-ec", script)
	}
	stop := runOn("remote-site")
	u.sees(true, "", "up", "-remote", "-workspace=demo")
	inDemo("touch /data/old")
	stop()

	stop = runOn("office", "DOCKER_HOST=unix://"+filepath.Join(u.cluster.Dir, "none"), "XDG_STATE_HOME="+t.TempDir())
	u.sees(true, "may still run on remote-site", "workspace", "destroy", "demo", "-confirm=demo", "-force", "-remote")
	stop()

	runOn("remote-site")
	u.sees(true, "which an earlier workspace demo has left", "up", "-remote", "-workspace=demo")
	inDemo("test ! -e /data/old")
	dockerd.Docker(t, "run", "--rm", "--volume=shop-demo_uploads:/data", "busybox", "ls", "/data/old")
	u.sees(true, "2 volumes", "workspace", "destroy", "demo", "-confirm=demo", "-remote")
}
