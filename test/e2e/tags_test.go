package e2e

import (
	"fmt"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"

	"waypoint/internal/wait"
	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// tagProject deploys a task before an app with data.
const tagProject = `
project = %q
app "first" {
  task = true
  build {
    use "docker-ref" { image = %q }
  }
  deploy {
    use "docker" { command = ["true"] }
  }
}
app "store" {
  build {
    use %q {
      image       = %q
      pull_policy = %q
    }
  }
  deploy {
    use "docker" { volumes = ["%s:/rows"] }
  }
}`

// tagUser deploys a tag of a registry of its own.
type tagUser struct {
	*volumeUser
	registry                *httptest.Server
	project, builder, image string
	box                     string
}

func newTagUser(t *testing.T, project, builder string) *tagUser {
	dockerd.Need(t)
	u := &tagUser{volumeUser: &volumeUser{T: t, cluster: startForContainers(t)}, project: project, builder: builder}
	u.cluster.WorkDir = t.TempDir()
	u.registry = httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	t.Cleanup(u.registry.Close)
	u.image = u.registry.Listener.Addr().String() + "/store"
	u.box = dockerd.Unpublished(t, "busybox")
	t.Cleanup(func() {
		// A swarm removes the containers of a service some time after the service.
		wait.For(t, time.Minute, "the removal of the containers", func() bool {
			return dockerd.Docker(t, "ps", "--all", "--quiet", "--filter=label=waypoint.deployment") == ""
		})
		dockerd.Docker(t, "rmi", "--force", u.image)
		dockerd.Docker(t, "volume", "rm", "--force", project+"_rows", project+"_fresh")
	})
	destroyLater(t, u.cluster, "-project="+project)
	return u
}

// publish moves the tag in the registry, and in the engine as another project's pull would.
func (u *tagUser) publish(version string) {
	dir := u.TempDir()
	text := "FROM busybox\nENV PG_VERSION=" + version + " OF=" + u.project + "\n" + `CMD ["sh", "-c", "exec httpd -f -p $PORT"]`
	must.NoError(u, os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte(text), 0o644))
	dockerd.Docker(u, "build", "--tag="+u.image, dir)
	dockerd.Docker(u, "push", u.image)
}

func (u *tagUser) sets(policy, volume string) {
	text := fmt.Sprintf(tagProject, u.project, u.box, u.builder, u.image, policy, volume)
	must.NoError(u, os.WriteFile(filepath.Join(u.cluster.WorkDir, "waypoint.hcl"), []byte(text), 0o644))
}

func (u *tagUser) runs(version string) {
	u.Helper()
	u.sees(true, "version "+version, "exec", "-app=store", "--", "sh", "-c", "echo version $PG_VERSION")
}

// answers runs "up" on a terminal.
func (u *tagUser) answers(answer string, code int, flags ...string) string {
	u.Helper()
	up := u.cluster.Command(u.Context(), append([]string{"up"}, flags...)...)
	cmd := exec.CommandContext(u.Context(), "script", "--quiet", "--return", "--command", strings.Join(up.Args, " "), "/dev/null")
	cmd.Dir, cmd.Env, cmd.Stdin = up.Dir, append(up.Env, "CI="), strings.NewReader(answer+"\n")
	return harness.Prints(u, cmd, code, "Deploy the images that have moved? [y/N]")
}

func TestAMovedTagIsConfirmedOrRefusedBeforeAnyAppChanges(t *testing.T) {
	u := newTagUser(t, "moved", "docker-ref")
	u.sets("", "rows")
	u.publish("16.1")
	u.sees(true, "", "up", "-app=store")
	u.publish("16.2")
	declined := u.answers("n", 1)
	u.runs("16.1")
	u.answers("y", 0, "-app=store")
	u.runs("16.2")

	u.publish("17.0")
	refused := u.sees(false, "has the files of PostgreSQL 16", "up")
	if strings.Contains(declined+refused, "deploy first") {
		t.Error("another app was deployed")
	}
	u.sets("missing", "rows")
	u.sees(true, "has not changed", "up", "-app=store")
	u.sets("", "rows")
	u.sees(true, "has moved", "up", "-app=store", "-allow-major=store")
	u.runs("17.0")
}
