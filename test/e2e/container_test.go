package e2e

import (
	"bytes"
	"context"
	"errors"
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

// TestContainers deploys a web app in three containers, and uses it as other apps.
func TestContainers(t *testing.T) {
	dockerd.Need(t)
	ctx := testContext(t)
	c := startCluster(t, 3)
	checkNoContainers(t)
	deployExample(t, c, "docker")
	serves := func(want string) {
		t.Helper()
		for _, node := range c.Nodes {
			if err := harness.Until(ctx, 30*time.Second, func() error { return pageHas(ctx, node, want) }); err != nil {
				t.Error(err)
			}
		}
	}
	serves("Hello from container web-")
	if out := mustRun(t, c, ctx, "exec", "-app=web", "--", "hostname"); !strings.HasPrefix(out, "web-") {
		t.Errorf("exec printed %q", out)
	}
	if out := mustRun(t, c, ctx, "logs", "-app=web"); strings.Count(out, "listening on port") != 3 {
		t.Errorf("logs are\n%s", out)
	}

	failsToDeploy(t, c, "with exit code 1", "cannot connect to the database", "v1 still serves")
	serves("Hello from")
	mustRun(t, c, ctx, "up")
	mustRun(t, c, ctx, "config", "set", "-app=web", "GREETING=Bonjour")
	serves("Bonjour from")
	mustRun(t, c, ctx, "rollback")
	serves("Bonjour from")
	mustRun(t, c, ctx, "scale", "web=1")
	if states := dockerd.Docker(t, "ps", "--all", "--format={{.Names}} {{.State}}"); strings.Count(states, "running") != 1 || !strings.Contains(states, "-v1-") {
		t.Errorf("one container of v1 should run:\n%s", states)
	}
}

// TestVolumeOfContainers deploys an app with a volume, on a network of its own.
func TestVolumeOfContainers(t *testing.T) {
	dockerd.Need(t)
	ctx := testContext(t)
	c := startForContainers(t)
	t.Cleanup(func() { dockerd.Docker(t, "volume", "rm", "docker_e2e-data") }) // it outlives the deployments
	copyExample(t, c, "docker")
	path := filepath.Join(c.WorkDir, "waypoint.hcl")
	text, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, bytes.Replace(text, []byte("replicas = 3"), []byte(`volumes = ["e2e-data:/data"]`), 1), 0o600)
	}
	must.NoError(t, err)
	mustRun(t, c, ctx, "up")
	failsToDeploy(t, c, "stop v1 before v2 starts: both use volume docker_e2e-data", "v1 runs again")
	if err := harness.Until(ctx, 30*time.Second, func() error { return pageHas(ctx, c.Nodes[0], "Hello from") }); err != nil {
		t.Error(err)
	}
	if out := mustRun(t, c, ctx, "up"); !strings.Contains(out, "v1 has not changed") || !strings.Contains(out, "http://web.localhost") {
		t.Errorf("a second version of the same printed\n%s", out)
	}
	mustRun(t, c, ctx, "up", "-force")
	mustRun(t, c, ctx, "rollback")
	if err := pageHas(ctx, c.Nodes[0], "Hello from"); err != nil {
		t.Error(err)
	}
}

// TestContainerHidesItsToken starts a container by hand, as docs/reference/entrypoint.md does.
func TestContainerHidesItsToken(t *testing.T) {
	dockerd.Need(t)
	const secret = "wp1_this-is-the-secret"
	t.Setenv("WAYPOINT_ENTRYPOINT_TOKEN", secret)
	for _, user := range []string{"65532", "root"} {
		out := dockerd.Docker(t, "run", "--rm", "--read-only", "--network=none", "--user="+user,
			"-e", "WAYPOINT_SERVER_ADDR=127.0.0.1:9701", "-e", "WAYPOINT_SERVER_CA=sha256:"+strings.Repeat("0", 64), "-e", "WAYPOINT_ENTRYPOINT_TOKEN",
			"-v", filepath.Join(binDir, "waypoint-entrypoint")+":/waypoint-entrypoint:ro", "--entrypoint=/waypoint-entrypoint", "busybox",
			"sh", "-c", "env; cat /proc/*/environ 2>&1; echo done")
		if strings.Contains(out, secret) || !strings.Contains(out, "done") {
			t.Errorf("as user %s, the application finds\n%s", user, out)
		}
	}
}

// startForContainers runs a node that containers reach from networks of their own. None may be left at the end.
func startForContainers(t *testing.T) *harness.Cluster {
	t.Helper()
	c := startCluster(t, 1, func(c *harness.Cluster) {
		c.Host = func(harness.Role, int) harness.Host { return harness.Address(dockerd.Addr(t)) }
	})
	checkNoContainers(t)
	return c
}

func pageHas(ctx context.Context, node *harness.Node, want string) error {
	page, err := node.Get(ctx, "web.localhost")
	if err == nil && !strings.Contains(page, want) {
		err = fmt.Errorf("%s: %q is missing in %q", node.Name, want, page)
	}
	return err
}

// failsToDeploy deploys a version that cannot start, and checks what the command prints.
func failsToDeploy(t *testing.T, c *harness.Cluster, want ...string) {
	t.Helper()
	out, err := c.Run(testContext(t), "up", "-app=web", "-var=broken=true")
	var failed *harness.CommandError
	if !errors.As(err, &failed) || failed.Code != 1 {
		t.Fatalf("want exit code 1, got %v:\n%s", err, out)
	}
	for _, text := range want {
		if !strings.Contains(out+failed.Stderr, text) {
			t.Errorf("%q is missing in\n%s%s", text, out, failed.Stderr)
		}
	}
}

// checkNoContainers checks at the end of the test, after what is cleaned up later than this call, that no
// container, and nothing that was made for one, is left.
func checkNoContainers(t *testing.T) {
	t.Cleanup(func() {
		for _, list := range []string{"ps --all --filter=label=waypoint.deployment", "volume ls --filter=label=waypoint.entrypoint", "network ls --filter=label=waypoint.project"} {
			if left := dockerd.Docker(t, append(strings.Fields(list), "--quiet")...); left != "" {
				t.Errorf("docker %s: %s", list, left)
			}
		}
	})
}
