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

func TestStoredTemplateIsDeployedAgainWithItsSecret(t *testing.T) {
	const template = `name: other
services:
  web:
    image: busybox
    stop_signal: SIGKILL
    command: sh -c 'echo "first $$NOTE $$KEY" >/tmp/index.html && exec httpd -f -p 80 -h /tmp'
    environment:
      - SERVICE_URL_WEB_80
      - NOTE=${NOTE:?}
      - KEY=$SERVICE_PASSWORD_KEY
`
	dockerd.Need(t)
	ctx := testContext(t)
	c := startCluster(t, 1)
	checkNoContainers(t)
	c.WorkDir = t.TempDir()
	startRunner(t, ctx, c)
	path := filepath.Join(t.TempDir(), "compose.yaml")
	must.NoError(t, os.WriteFile(path, []byte(template), 0o600))
	mustRun(t, c, ctx, "project", "apply", "blog", "-new", "-file="+path)
	destroyLater(t, c, "-project=blog")
	harness.Prints(t, c.Command(ctx, "project", "apply", "blog", "-new"), 1, "exists already")
	harness.Prints(t, c.Command(ctx, "project", "check", "blog"), 1, "variable NOTE has no value")
	mustRun(t, c, ctx, "project", "apply", "blog", "-var=NOTE=hello")
	harness.Prints(t, c.Command(ctx, "project", "check", "blog"), 0, "What it survives")
	mustRun(t, c, ctx, "up", "-remote", "-project=blog")
	key := strings.TrimSpace(mustRun(t, c, ctx, "secret", "get", "-project=blog", "SERVICE_PASSWORD_KEY"))
	must.NoError(t, pageHas(ctx, c.Nodes[0], "first hello "+key))

	edited := strings.Replace(mustRun(t, c, ctx, "project", "file", "blog"), "first", "second", 1)
	must.NoError(t, os.WriteFile(path, []byte(edited), 0o600))
	mustRun(t, c, ctx, "project", "apply", "blog", "-file="+path)
	mustRun(t, c, ctx, "up", "-remote", "-project=blog")
	must.NoError(t, pageHas(ctx, c.Nodes[0], "second hello "+key))
}
