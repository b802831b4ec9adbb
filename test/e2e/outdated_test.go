package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/must"
)

// followingProject has a task and an app with the same tag, whose migration fails in version "0", and a built app.
const followingProject = `
project = %q
app "migrate" {
  task = true
  build {
    use %[2]q { image = %[3]q }
  }
  deploy {
    use "docker" { command = ["sh", "-c", "echo task of $PG_VERSION"] }
  }
}
app "store" {
  before_release = ["sh", "-c", "echo migrated to $PG_VERSION; [ $PG_VERSION != 0 ]"]
  build {
    use %[2]q { image = %[3]q }
  }
  deploy {
    use "docker" {}
  }
}
app "own" {
  build {
    use "docker" {}
  }
  deploy {
    use "docker" { command = ["sh", "-c", "exec httpd -f -p $PORT"] }
  }
}`

// newFollower deploys version 1 of followingProject.
func newFollower(t *testing.T, project, builder string) *tagUser {
	u := newTagUser(t, project, builder)
	u.publish("1")
	files := map[string]string{"waypoint.hcl": fmt.Sprintf(followingProject, project, builder, u.image), "Dockerfile": "FROM busybox"}
	for name, text := range files {
		must.NoError(t, os.WriteFile(filepath.Join(u.cluster.WorkDir, name), []byte(text), 0o644))
	}
	u.sees(true, "", "up")
	return u
}

func TestAFailedUpdateOfImagesChangesNothing(t *testing.T) {
	u := newFollower(t, "follows", "docker-ref")
	u.sees(true, "up to date", "outdated")
	if out := u.sees(true, "nothing to update", "update"); strings.Contains(out, "hold") {
		t.Error("the workspace was held")
	}
	u.publish("0")
	u.sees(true, `"STATE_OUTDATED"`, "outdated", "-json")
	out := u.sees(false, "the update is reverted", "update")
	if !strings.Contains(out, "task of 0") || !strings.Contains(out, "migrated to 0") {
		t.Error("the migrations of the new build have not run")
	}
	u.runs("1")
	u.sees(true, "tried before", "outdated", "-cached")
	web := newWebUser(t, u.cluster)
	web.open("/p/follows")
	web.find(`(?s)id="images".*(Newer build).*tried before.*Checked <span`)

	u.registry.Close()
	if out := u.sees(false, "unknown", "outdated"); strings.Contains(out, "up to date") {
		t.Error("a failure to ask looks like a good result")
	}
	u.sees(false, "nothing was changed", "update")
}
