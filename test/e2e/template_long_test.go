//go:build faults

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// templateWithFiles has a service without root, one with a volume, and a hardened one that runs the template's script.
const templateWithFiles = `services:
  user:
    image: busybox
    user: "1000"
    command: sleep 600
    volumes: [&rules {type: bind, source: ./rules, target: /etc/app/rules, content: initial}]
  volume:
    image: busybox
    command: sleep 600
    volumes: [*rules, "data:/etc/app"]
  hardened:
    image: busybox
    user: "1000"
    read_only: true
    cap_drop: [ALL]
    command: /start
    volumes: [{type: bind, source: ./start, target: /start, content: "#!/bin/sh\nexec sleep 600\n"}]
  readonly:
    image: busybox
    user: "1000"
    read_only: true
    command: sleep 600
    volumes: [*rules]
`

func TestFilesOfATemplate(t *testing.T) {
	dockerd.Need(t)
	ctx := testContext(t)
	c := startCluster(t, 1)
	checkNoContainers(t)
	c.WorkDir = t.TempDir()
	must.NoError(t, os.WriteFile(filepath.Join(c.WorkDir, "compose.yaml"), []byte(templateWithFiles), 0o600))
	mustRun(t, c, ctx, "init", "-from=.", "-name=notes")
	destroyLater(t, c)
	inWriters := func(script, want string) {
		t.Helper()
		for _, app := range []string{"user", "volume", "readonly"} {
			if got := mustRun(t, c, ctx, "exec", "-app="+app, "--", "sh", "-ec", script); got != want {
				t.Errorf("%s in app %s prints %q, want %q", script, app, got, want)
			}
		}
	}
	mustRun(t, c, ctx, "up")
	inWriters("cat /etc/app/rules; echo mine >/etc/app/rules", "initial")
	mustRun(t, c, ctx, "up", "-force")
	inWriters("cat /etc/app/rules; : >/etc/app/rules", "mine\n")
	if out := mustRun(t, c, ctx, "up", "-app=readonly"); !strings.Contains(out, "v2 has not changed") {
		t.Errorf("the image with links counts as a change:\n%s", out)
	}
	mustRun(t, c, ctx, "exec", "-app=user", "--", "sh", "-c",
		"cd /.waypoint-kept/etc/app; while [ -s rules ]; do sleep 0.1; done; rm rules")
	mustRun(t, c, ctx, "restart", "-app=user")
	if got := mustRun(t, c, ctx, "exec", "-app=user", "--", "cat", "/etc/app/rules"); got != "initial" {
		t.Errorf("without its copy, the file has %q", got)
	}
}
