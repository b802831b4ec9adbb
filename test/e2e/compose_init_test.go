//go:build faults

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// withInit has an image whose init must be PID 1. Its user cannot write to the directory of its config, and its health
// check asks an alias of the service itself.
func withInit() map[string]string {
	return map[string]string{
		"Dockerfile": "FROM busybox\nCOPY root /\nCOPY init service /\nENTRYPOINT [\"/init\"]\n",
		"init": `#!/bin/sh -e
[ $$ = 1 ] || { echo 'fatal: can only run as pid 1'; exit 100; }
mkdir -p /tmp/services/web /tmp/www
cp /service /tmp/services/web/run
exec /usr/bin/s6-svscan /tmp/services
`,
		"service": `#!/bin/sh
echo "${GREETING:-hello} $(cat /etc/notes/theme)" | tee /tmp/www/index.html
exec httpd -f -p 80 -h /tmp/www
`,
		"compose.yaml": `name: notes
services:
  web:
    build: .
    container_name: site
    user: "1000"
    environment: { PATH: "/bin:/usr/bin" }
    ports: ["8080:80"]
    configs: [{ source: theme, target: /etc/notes/theme }]
    healthcheck: { test: "wget -O- http://site/index.html", interval: 1s }
configs:
  theme: { content: dark }
`,
	}
}

// copyS6 copies the installed s6 and its libraries below a directory.
func copyS6(t *testing.T, root string) {
	for _, name := range []string{"s6-svscan", "s6-supervise"} {
		program, err := exec.LookPath(name)
		must.NoError(t, err)
		linked, err := exec.Command("ldd", program).Output()
		must.NoError(t, err)
		copies := map[string]string{program: "/usr/bin/" + name}
		for _, library := range regexp.MustCompile(`/\S+`).FindAllString(string(linked), -1) {
			copies[library] = library
		}
		for from, to := range copies {
			must.NoError(t, exec.Command("install", "-D", from, filepath.Join(root, to)).Run())
		}
	}
}

func TestComposeImageWithItsOwnInit(t *testing.T) {
	dockerd.Need(t)
	ctx := testContext(t)
	c := startCluster(t, 1)
	checkNoContainers(t)
	c.WorkDir = t.TempDir()
	copyS6(t, filepath.Join(c.WorkDir, "root"))
	for name, text := range withInit() {
		must.NoError(t, os.WriteFile(filepath.Join(c.WorkDir, name), []byte(text), 0o755))
	}
	destroyLater(t, c)
	mustRun(t, c, ctx, "up")
	must.NoError(t, pageHas(ctx, c.Nodes[0], "hello dark"))
	if out := mustRun(t, c, ctx, "logs"); !strings.Contains(out, "hello dark") {
		t.Errorf("the log is\n%s", out)
	}
	out := mustRun(t, c, ctx, "exec", "--", "sh", "-c", "cat /proc/1/comm; grep -c 'site.*waypoint' /etc/hosts")
	if out != "s6-svscan\n1\n" {
		t.Errorf("exec printed %q", out)
	}

	mustRun(t, c, ctx, "config", "set", "GREETING=welcome")
	must.NoError(t, harness.Until(ctx, time.Minute, func() error { return pageHas(ctx, c.Nodes[0], "welcome dark") }))
	if out := mustRun(t, c, ctx, "restart"); !strings.Contains(out, "1 of 1 instance restarted") {
		t.Errorf("restart printed\n%s", out)
	}
	must.NoError(t, pageHas(ctx, c.Nodes[0], "welcome dark"))
}
