//go:build faults

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

func TestUpdateMovesImagesWithoutTheProjectsFiles(t *testing.T) {
	for _, builder := range []string{"docker-ref", "docker-pull"} {
		t.Run(builder, func(t *testing.T) {
			u := newFollower(t, "moves-"+builder, builder)
			u.publish("2")
			u.sees(true, "migrated to 2", "update", "-rehearse")
			u.runs("1")
			dir := u.cluster.WorkDir
			u.cluster.WorkDir = t.TempDir()
			if out := u.sees(true, "migrated to 2", "update", "-project="+u.project); strings.Contains(out, "deploy own") {
				t.Error("an app was deployed whose image has not moved")
			}
			u.sees(true, "up to date", "outdated", "-cached")
			u.cluster.WorkDir = dir
			u.runs("2")
			u.publish("3")
			u.sees(true, "task of 3", "update")
			u.runs("3")
		})
	}
}

// privateProject has a database, and an app from a registry that needs a login.
const privateProject = `
project = "private"
database "db" {
  use "postgres" { image = %q }
}
app "store" {
  before_release = ["sh", "-c", "[ -n \"$DATABASE_URL\" ]"]
  build {
    use "docker-pull" {
      image    = %q
      username = "ann"
      password = "open sesame"
    }
  }
  deploy {
    use "docker" {}
  }
}`

func TestUpdatesKeepTheLoginAndRefreshTheDatabase(t *testing.T) {
	u := newTagUser(t, "private", "docker-pull")
	private := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "open sesame" {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		u.registry.Config.Handler.ServeHTTP(w, r)
	}))
	t.Cleanup(private.Close)
	base := u.registry.Listener.Addr().String() + "/postgres:1"
	publishBase := func(instruction string) {
		dir := t.TempDir()
		text := fmt.Sprintf("FROM %s\n%s\n", dockerd.Patroni(), instruction)
		must.NoError(t, os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte(text), 0o644))
		dockerd.Docker(t, "build", "--tag="+base, dir)
		dockerd.Docker(t, "push", base)
	}
	dockerd.NeedImage(t, dockerd.Patroni())
	publishBase("ENV BUILD=first")
	t.Cleanup(func() { dockerd.Docker(t, "rmi", "--force", base) })
	u.publish("1")
	text := fmt.Sprintf(privateProject, base, private.Listener.Addr().String()+"/store")
	must.NoError(t, os.WriteFile(filepath.Join(u.cluster.WorkDir, "waypoint.hcl"), []byte(text), 0o644))
	u.sees(true, "", "up")
	if out := u.sees(true, "", "outdated"); strings.Count(out, "up to date") != 2 {
		t.Error("the app and the database must be up to date")
	}
	publishBase("ENV BUILD=second")
	dockerd.Docker(t, "rmi", base)
	u.publish("2")
	u.sees(true, "database db", "update")
	u.sees(true, "nothing to update", "update")

	publishBase("USER root\n" + `RUN path=$(command -v getent) && rm $path && printf '#!/bin/sh\necho glibc 9.9\n' >$path && chmod +x $path`)
	u.publish("3")
	u.sees(false, "the apps are updated, but not all databases: database db: its data is for", "update")
	u.runs("3")
	running := strings.Fields(dockerd.Docker(t, "ps", "--quiet", "--filter=label=waypoint.project=private"))
	if !strings.Contains(dockerd.Docker(t, append([]string{"inspect"}, running...)...), "BUILD=second") {
		t.Error("the database does not run the second build")
	}
	u.sees(true, "", "destroy", "-auto-approve")
	u.sees(true, "", "database", "destroy", "db", "-confirm=db")
}

// inWindow opens a weekly window, and checks the output of its job.
func (u *tagUser) inWindow(minAge, want string) {
	u.Helper()
	newestJob := func() string {
		out, err := u.cluster.Command(u.Context(), "job", "list", "-workspace=default", "-json").Output()
		must.NoError(u, err)
		var list struct{ Jobs []struct{ ID string } }
		must.NoError(u, json.Unmarshal(out, &list))
		return list.Jobs[0].ID
	}
	before := newestJob()
	u.sees(true, "", "update", "-weekly="+time.Now().UTC().Add(70*time.Second).Format("Mon 15:04"), "-min-age="+minAge)
	polls := time.Tick(2 * time.Second)
	wait.For(u, 3*time.Minute, "the weekly update", func() bool {
		<-polls
		return newestJob() != before
	})
	u.sees(true, want, "job", "watch", newestJob())
}

func TestWeeklyUpdateWaitsForABuildAndRespectsARollback(t *testing.T) {
	u := newFollower(t, "weekly", "docker-ref")
	u.startAgent()
	u.publish("2")
	u.inWindow("1d", "must be for 1d")
	u.inWindow("5s", "migrated to 2")
	u.sees(true, "", "rollback", "-app=store")
	u.inWindow("5s", "was rolled back")
	u.runs("1")
}
