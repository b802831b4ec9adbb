//go:build linux && faults

package restore

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/s3"
)

// redisProject takes further lines for the database, and the app's migration.
const redisProject = `project = "shop"
database "keys" {
  use "redis" {}
  %s
}
app "web" {
  build {
    use "docker" {}
  }
  before_release = ["sh", "-c", %q]
  deploy {
    use "docker" {
      command = ["sh", "-c", "exec httpd -f -p $PORT -h /uploads"]
      volumes = ["uploads:/uploads"]
    }
  }
}
`

func (s shop) redis(command ...string) string {
	s.Helper()
	return s.output(append([]string{"database", "connect", "keys", "--"}, command...)...)
}

func (s shop) wantKey(want string) {
	s.Helper()
	if got := s.redis("get", "color"); got != want {
		s.Fatalf("Redis has %q, want %q", got, want)
	}
}

func TestRedisGoesBackInStepsUnlessItIsACache(t *testing.T) {
	s := startMachine(t)
	dockerd.NeedImage(t, dockerd.Redis)
	s.onlyFiles = true
	store := s.startStore()
	s.setUpBucket(store)
	s.write("waypoint.hcl", fmt.Sprintf(redisProject, "", "true"))
	s.up("busybox", "old")
	s.createData()
	s.paint("amber")
	s.redis("set", "color", "amber")
	backup := s.backUp()
	s.paint("blue")
	s.redis("set", "color", "blue")
	harness.Prints(t, s.command("up", "-atomic"), 1, `set "cache = true"`)

	t.Log("The apps start again if the backup of the present state fails.")
	store.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		return strings.Contains(r.URL.Path, "/images/") && s3.Full(w, r)
	})
	s.find(`(?s)(stop apps.*start apps)`, harness.Prints(t, s.command("restore", "-auto-approve", backup), 1, "cannot be saved"))
	store.Intercept(nil)
	s.awaitInstance()
	s.wantData("old", "amber", "blue")

	undo := s.restore(backup)
	s.wantData("old", "amber")
	s.wantKey("amber")
	s.restore(undo...)
	s.wantData("old", "amber", "blue")
	s.wantKey("blue")

	t.Log("As a cache, it is flushed when an update is reverted, and by a restore.")
	s.write("waypoint.hcl", fmt.Sprintf(redisProject, "cache = true", "echo damage >/uploads/newest; false"))
	harness.Prints(t, s.command("up", "-atomic"), 1, "the update is reverted")
	s.wantData("old", "amber", "blue")
	s.wantKey("")
	s.redis("set", "color", "blue")
	s.find(`(?s)(cache keys is flushed.*A failure changes nothing)`, s.run("restore", "-auto-approve", backup))
	s.wantData("old", "amber")
	s.wantKey("")
}
