//go:build faults

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// oneShotFile has a migration, a seed that ends after it has counted as ready, a worker that exits until the API is
// there, and a proxy that looks up the API once.
const oneShotFile = `name: notes
services:
  migrate: { image: busybox, command: "sh -c 'echo run >>/out/migrate'", volumes: ["./out:/out"] }
  seed: { image: busybox, command: "sh -c 'echo run >>/out/seed; sleep 7'", volumes: ["./out:/out"] }
  worker: { image: busybox, command: "sh -c 'wget -O- http://api:9000/ && exec sleep 1000'", stop_signal: SIGKILL }
  api:
    image: busybox
    command: sh -c 'echo $NOTE >/tmp/index.html; sleep 3; exec httpd -f -p 9000 -h /tmp'
    stop_signal: SIGKILL
    healthcheck: { test: "wget -O- http://127.0.0.1:9000/" }
    depends_on: { migrate: { condition: service_completed_successfully } }
  web:
    image: busybox
    command: sh -c 'ip=$$(ping -c1 -W1 api | sed -n "1s/.*(\(.*\)).*/\1/p"); exec nc -ll -p 80 -e nc $$ip 9000'
    ports: ["8080:80"]
    stop_signal: SIGKILL
    depends_on: { api: { condition: service_started, restart: true } }
`

func TestComposeWithServicesThatEnd(t *testing.T) {
	dockerd.Need(t)
	ctx := testContext(t)
	c := startForContainers(t)
	c.WorkDir = t.TempDir()
	write := func(name, text string) {
		must.NoError(t, os.WriteFile(filepath.Join(c.WorkDir, name), []byte(text), 0o600))
	}
	write("compose.yaml", oneShotFile)
	write(".env", "NOTE=first")
	destroyLater(t, c)
	mustRun(t, c, ctx, "up")
	must.NoError(t, pageHas(ctx, c.Nodes[0], "first"))

	write(".env", "NOTE=second")
	mustRun(t, c, ctx, "up", "-app=api")
	must.NoError(t, pageHas(ctx, c.Nodes[0], "second"))
	// The engine would start this container after a reboot if it had kept the policy on-failure.
	old := dockerd.Docker(t, "ps", "--all", "--quiet", "--filter=label=waypoint.app=api", "--filter=label=waypoint.version=1")
	policy := func() string { return dockerd.Docker(t, "inspect", "--format={{.HostConfig.RestartPolicy.Name}}", old) }
	if policy() != "no" {
		t.Errorf("the stopped version has the restart policy %q", policy())
	}
	mustRun(t, c, ctx, "rollback")
	must.NoError(t, pageHas(ctx, c.Nodes[0], "first"))
	if policy() != "on-failure" {
		t.Errorf("the serving version has the restart policy %q", policy())
	}

	must.NoError(t, harness.Until(ctx, time.Minute, func() error {
		out, err := c.Run(ctx, "status")
		if err == nil && strings.Count(out, "completed") != 2 {
			err = fmt.Errorf("the status is\n%s", out)
		}
		return err
	}))
	for _, app := range []string{"migrate", "seed"} {
		container := dockerd.Docker(t, "ps", "--all", "--quiet", "--filter=label=waypoint.app="+app)
		dockerd.Docker(t, "start", container)
		dockerd.Docker(t, "wait", container)
		wantRuns(t, c, "out/"+app, 1)
	}
}
