package docker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/runner/plugin"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// withInit builds an image with a stand-in for s6-overlay 3: its /init runs s6-overlay-suexec, which refuses to be
// another process than the first.
func (b *fixture) withInit() *plugin.Artifact {
	b.Helper()
	for name, script := range map[string]string{
		"init":              "exec s6-overlay-suexec \"$@\"",
		"s6-overlay-suexec": "[ $$ = 1 ] || { echo 'fatal: can only run as pid 1'; exit 100; }\necho is PID 1; trap 'exit 0' TERM; while :; do sleep 0.1; done",
	} {
		must.NoError(b, os.WriteFile(filepath.Join(b.app.Dir, name), []byte("#!/bin/sh\n"+script+"\n"), 0o755))
	}
	return b.build("FROM busybox\nCOPY init /\nCOPY s6-overlay-suexec /bin/\nENTRYPOINT [\"/init\"]\n", nil)
}

func TestInitThatMustBePID1RunsAndIsAlwaysRestarted(t *testing.T) {
	b := newFixture(t)
	req := b.request(b.withInit(), nil)
	req.Lifetime = plugin.MayExit
	d, _ := b.deploy(req)
	containers := b.containers(d.ID)
	if len(containers) != 1 {
		t.Fatalf("the containers are %+v", containers)
	}
	id := containers[0].ID
	policy := dockerd.Docker(t, "inspect", "--format={{.HostConfig.RestartPolicy.Name}}", id)
	if strings.TrimSpace(policy) != "unless-stopped" {
		t.Errorf("the restart policy is %q", policy)
	}
	wait.For(t, time.Minute, "the init system", func() bool {
		return strings.Contains(dockerd.Docker(t, "logs", id), "is PID 1")
	})
}
