//go:build hosts

package hosts

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"waypoint/test/must"
)

// The app "front" runs on all machines. For each request it has the app "album" write a file, and then inserts a row.
const (
	albumBlocks = `database "db" {
  use "postgres" { version = "15" }
}
app "front" {
  path = "front"
  build {
    use "docker" {}
  }
  deploy {
    use "docker" { replicas = 3 }
  }
}`
	albumServer = `COPY add /www/cgi-bin/add
RUN chmod 755 /www/cgi-bin/add
ENV PORT=8080
ENTRYPOINT ["/bin/busybox", "httpd", "-f", "-p", "8080", "-h", "/www"]
`
	albumAnswer = ` && printf 'Content-Type: text/plain\r\n\r\nadded'`
	albumFile   = "#!/bin/sh\n" + `echo picture >/data/$QUERY_STRING` + albumAnswer
	albumRow    = "#!/bin/sh\n" + `busybox wget -qO /dev/null "http://album:8080/cgi-bin/add?$QUERY_STRING" &&
psql "$DATABASE_URL" -qc "insert into pictures values ('$QUERY_STRING')"` + albumAnswer
)

// album is that project, as an App.
type album struct {
	forked
	url string
}

func (a album) Write(ctx context.Context, client *http.Client, name string) error {
	answer, err := request(ctx, client, http.MethodPost, a.url+"cgi-bin/add?"+name, "", http.StatusOK)
	if err == nil && answer != "added" {
		return fmt.Errorf("the answer is %q", answer)
	}
	return err
}

func (a album) Missing(_ context.Context, _ *http.Client, names []string) ([]string, error) {
	return namesNotIn(a.rows("default"), names), nil
}

func namesNotIn(all, names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(all, name) })
}

func (a album) words(args ...string) []string {
	printed, err := Output(a.cmd(args...))
	must.NoError(a.t, err)
	return strings.Fields(printed)
}

func (a album) rows(workspace string) []string {
	return a.words("database", "connect", "-workspace="+workspace, "db", "--", "-Atc", "select name from pictures")
}

// fork forks the album, compares the files with the rows, and returns how long the apps were paused.
func (a album) fork(workspace string, visitors int) time.Duration {
	printed := a.wants("were paused for", "workspace", "fork", "default", workspace, "-data-only")
	if strings.Contains(printed, "not all of one instant") {
		a.t.Fatal("the checkpoint is inexact")
	}
	var files []string
	for _, m := range a.Machines {
		files = append(files, strings.Fields(m.Run(listNewestVolume))...)
	}
	rows := a.rows(workspace)
	lacking, early := namesNotIn(files, rows), namesNotIn(rows, files)
	a.t.Logf("%d rows, %d without their file, and %d files without their row", len(rows), len(lacking), len(early))
	if len(rows) == 0 || len(lacking) > 0 || len(early) > visitors {
		a.t.Error("the files and the rows are not of one instant")
	}
	a.words("workspace", "destroy", workspace, "-confirm="+workspace)
	pause, err := time.ParseDuration(regexp.MustCompile(`were paused for (\S+)`).FindStringSubmatch(printed)[1])
	must.NoError(a.t, err)
	return pause
}

// listNewestVolume lists the files of the newest volume that a machine writes to, if there is any.
const listNewestVolume = `cd /run/waypoint-volumes 2>/dev/null || exit 0
for id in $(ls | grep -vF . | tail -1); do ls $id/; done`

// interrupt forks the album, and runs a script on each machine at the moment at which an app is paused there. No app
// may stay paused. Then undo runs on each machine.
func (a album) interrupt(workspace, script, undo string) {
	const awaitPause = "read -r -t 180 < <(exec timeout 180 docker events --filter=event=pause 2>/dev/null) && kill $! && "
	var watchers []*exec.Cmd
	for _, m := range a.Machines {
		watcher := m.Command("bash -c '" + awaitPause + script + "'")
		must.NoError(a.t, watcher.Start())
		watchers = append(watchers, watcher)
	}
	fork := a.cmd("workspace", "fork", "default", workspace, "-data-only", "-remote")
	var printed strings.Builder
	fork.Stdout, fork.Stderr = &printed, &printed
	must.NoError(a.t, fork.Start())
	for _, watcher := range watchers {
		must.NoError(a.t, watcher.Wait())
	}
	began := time.Now()
	for _, m := range a.Machines {
		a.Until(15*time.Second, func() error {
			if paused := m.Run("docker ps --filter=status=paused --format={{.Names}}"); paused != "" {
				return fmt.Errorf("after %q, %s has paused apps: %s", script, m.Name, paused)
			}
			return nil
		})
	}
	a.t.Logf("%s after %q, no app was paused", time.Since(began), script)
	for _, m := range a.Machines {
		m.Run(undo)
	}
	err := fork.Wait() // The job may be lost.
	a.t.Logf("the fork has ended with %v:\n%s", err, &printed)
	a.Until(3*time.Minute, func() error {
		_, err := Output(a.cmd("workspace", "destroy", workspace, "-confirm="+workspace))
		return err
	})
}

// forkUnderWrites forks a site while visitors write files and rows, and while the services that take the backup fail.
func forkUnderWrites(l *Lab) {
	t := l.t
	printed := upIn(l, "album", map[string]string{
		"waypoint.hcl":     fmt.Sprintf(forkedProject, "album", albumBlocks, ""),
		"Dockerfile":       "FROM busybox\n" + albumServer,
		"add":              albumFile,
		"front/Dockerfile": "FROM postgres:15\nCOPY --from=busybox /bin/busybox /bin/busybox\n" + albumServer,
		"front/add":        albumRow,
	})
	a := album{forked{l, "album"}, regexp.MustCompile(`https?://front\.[\w.:]+/`).FindString(printed)}
	a.sql("default", "create table pictures (name text)", "")
	awaitVolumes(l, a.name, isWhole)
	l.Until(time.Minute, func() error { return a.Write(t.Context(), newClient(l.Dial), "first") })

	ledger := NewLedger(a, l.Dial)
	visitors := []string{Addr("a"), Addr("b"), Addr("c")}
	stop := ledger.Start(t.Context(), 200*time.Millisecond, visitors...)
	defer stop()
	var pauses []time.Duration
	for i := range 5 {
		pauses = append(pauses, a.fork(fmt.Sprint("fork", i), len(visitors)))
	}
	stop()
	confirmed, err := ledger.Verify(t.Context())
	must.NoError(t, err)
	slices.Sort(pauses)
	t.Logf("%d writes, and the pauses %v", confirmed, pauses)
	if median := pauses[len(pauses)/2]; median > 500*time.Millisecond || len(ledger.failures) > 0 {
		t.Errorf("the median pause is %s, and these requests have failed: %q", median, ledger.failures)
	}

	// All servers and all runners are hit, and so are the leader, the server that leads the checkpoint, and its runner.
	const signal = "systemctl kill --kill-who=main --signal="
	a.interrupt("service", signal+"KILL waypoint-machine", "true")
	a.interrupt("silent", signal+"STOP waypoint-server", signal+"CONT waypoint-server")
	a.interrupt("runner", signal+"KILL waypoint-runner", "true")
	a.interrupt("server", signal+"KILL waypoint-server", "true")
	l.Until(time.Minute, func() error { return a.Write(t.Context(), newClient(l.Dial), "last") })
}
