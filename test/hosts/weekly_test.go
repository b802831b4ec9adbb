//go:build hosts

package hosts

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"waypoint/api/jobpb"
)

// shopCompose takes the project's name. The app "admin" runs the same image behind Waypoint's login.
const shopCompose = `x-app: &app {image: "` + registryAddr + `/%[1]s:1.0.0", restart: always, depends_on: [db]}
services:
  %[1]s: {<<: *app, ports: ["8080:8080"], volumes: ["data:/data"], environment: {ROLE: shop}}
  admin-%[1]s: {<<: *app, ports: ["8081:8080"], x-waypoint: {login: true}}
  db:
    image: mariadb:10.11
    restart: always
    environment: {MARIADB_DATABASE: shop, MARIADB_USER: shop, MARIADB_PASSWORD: secret, MARIADB_ROOT_PASSWORD: secret}
    volumes: ["rows:/var/lib/mysql"]
volumes:
  data:
  rows:
`

// shopDockerfile takes two scripts in base64: the one that starts the app, and the one that answers all requests.
const shopDockerfile = `FROM mariadb:10.11 AS client
RUN mkdir /out && cp --parents -L $(command -v mariadb) $(LD_TRACE_LOADED_OBJECTS=1 mariadb | grep -o '/[^ ]*') /out
FROM busybox
COPY --from=client /out /
RUN mkdir -p /www/cgi-bin && ln -s /data/entries /www/entries && echo %s | base64 -d >/start && \
    echo %s | base64 -d >/www/cgi-bin/index.cgi && chmod +x /www/cgi-bin/index.cgi
CMD ["sh", "/start"]
`

const shopSQL = `sql() { mariadb --host=db --user=shop --password=secret --batch --skip-column-names shop --execute="$1"; }`

// shopStart takes a version, and the migration that runs once for it.
const shopStart = `set -e
` + shopSQL + `
if [ "$ROLE" = shop ] && [ ! -e /data/done-%[1]s ]; then
  until sql 'SELECT 1'; do sleep 1; done
  %[2]s
  touch /data/done-%[1]s
fi
exec httpd -f -p 8080 -h /www
`

// shopPage takes a command that may answer instead, and a version. It answers a Visitor as the guestbook does.
const shopPage = `#!/bin/sh
answer() { printf 'Status: %%s\r\nLocation: %%s\r\nContent-Type: text/plain\r\n\r\n%%s\n' "$1" "$2" "$3"; exit; }
%s
if [ "$REQUEST_METHOD" = POST ]; then
  printf '0\t%%s\n' "$(head -c "$CONTENT_LENGTH" | cut -d= -f2)" >>/data/entries
  answer '303 See Other' /
fi
answer '200 OK' / 'version %s'
`

const (
	firstMigration = `sql 'CREATE TABLE orders AS SELECT seq FROM seq_1_to_471'
  mkdir /data/uploads; touch /data/entries; for i in $(seq 40); do date >/data/uploads/$i.jpg; done`
	// aboutPage is a page that visitors know, and that one version moves.
	aboutPage = "cgi-bin/index.cgi/about"
	movesPage = `[ "$PATH_INFO" != /about ] || answer '301 Moved' /cgi-bin/index.cgi/company`
)

// shopRelease is a version that a publisher pushes.
type shopRelease struct {
	name, migration, answer string
	// heldBack is a part of the message about a harmful version, and is empty for a good one.
	heldBack string
	isSlow   bool
}

func weeklyReleases() map[string][]shopRelease {
	return map[string][]shopRelease{
		"north": {
			{name: "a crash", migration: "exit 3", heldBack: "code 3"},
			{name: "a renamed table", migration: `sql 'RENAME TABLE orders TO purchases'`},
			{name: "deleted rows", migration: `sql 'DELETE FROM purchases'`, heldBack: "table shop.purchases of db has 0 rows instead of 471"},
			{name: "a moved page", answer: movesPage},
			{name: "500 behind the login", answer: `[ "$ROLE" ] || answer '500 Broken'`, heldBack: "answers 500 instead of 200"},
		},
		"south": {
			{name: "a plain fix"},
			{name: "deleted uploads", migration: "rm /data/uploads/*", heldBack: "/data/uploads of south has 0 files instead of 40"},
			{name: "a slow migration", migration: "for i in $(seq 35); do echo step $i; sleep 1; done", isSlow: true},
			{name: "a fresh installation", answer: `[ "$PATH_INFO" = /install ] || answer '302 Found' /cgi-bin/index.cgi/install`, heldBack: "/install"},
			{name: "a new column", migration: `sql 'ALTER TABLE orders ADD note TEXT'`},
		},
	}
}

func pushShop(l *Lab, project, version string, r shopRelease) {
	encode := func(format string, args ...any) string {
		return base64.StdEncoding.EncodeToString(fmt.Appendf(nil, format, args...))
	}
	dockerfile := fmt.Sprintf(shopDockerfile, encode(shopStart, version, r.migration), encode(shopPage, r.answer, version))
	pushImage(l, registryAddr+"/"+project+":"+version, dockerfile)
}

// inbox has the bodies of the messages that a cluster has sent.
type inbox struct {
	mu       sync.Mutex
	messages []string
}

func newInbox(l *Lab) *inbox {
	in := &inbox{}
	receive := func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // A message that is cut short fails the test.
		in.mu.Lock()
		defer in.mu.Unlock()
		in.messages = append(in.messages, string(body))
	}
	server := &httptest.Server{Listener: l.Listen(), Config: &http.Server{Handler: http.HandlerFunc(receive)}}
	server.Start()
	l.t.Cleanup(server.Close)
	l.Waypoint("notify", "add", "-to="+server.URL)
	return in
}

// await waits for one message that has all texts. After its first few messages, a target gets only one in five minutes.
func (in *inbox) await(l *Lab, texts ...string) {
	l.t.Helper()
	l.Until(7*time.Minute, func() error {
		in.mu.Lock()
		defer in.mu.Unlock()
		for _, message := range in.messages {
			if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(message, text) }) {
				return nil
			}
		}
		return fmt.Errorf("no message has %q:\n%s", texts, strings.Join(in.messages, "\n"))
	})
}

// weeklyShop is one of the sites, and what it is expected to run.
type weeklyShop struct {
	project, version string
	releases         []shopRelease
}

// TestTenWeeklyUpdates lets two sites with the same window follow their publishers for five weeks. In place of a week, the
// window moves to the next minute. No command starts an update.
func TestTenWeeklyUpdates(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	serveRegistry(l)
	in := newInbox(l)
	var shops []*weeklyShop
	for project, releases := range weeklyReleases() {
		pushShop(l, project, "1.0.0", shopRelease{migration: firstMigration})
		upIn(l, project, map[string]string{"compose.yaml": fmt.Sprintf(shopCompose, project)}, "-host=a")
		awaitText(l, "a", urlOf(project)+aboutPage, "version 1.0.0")
		shops = append(shops, &weeklyShop{project: project, version: "1.0.0", releases: releases})
	}
	for week := range 5 {
		if !subtest(l, fmt.Sprint("week ", week+1), func(l *Lab) { passWeek(l, in, shops, week) }) {
			return
		}
	}
	for _, s := range shops {
		wantAll(t, upIn(l, s.project, nil), "to which an update has moved")
		awaitText(l, "a", urlOf(s.project), "version "+s.version)
		wantAll(t, l.Waypoint("exec", "-project="+s.project, "-app="+s.project, "--", "sh", "-c", shopSQL+`
			echo files $(ls /data/uploads | wc -l) rows $(sql "SELECT COUNT(*) FROM $(sql 'SHOW TABLES')")`), "files 40 rows 471")
	}
}

func passWeek(l *Lab, in *inbox, shops []*weeklyShop, week int) {
	version := fmt.Sprintf("1.%d.0", week+1)
	stops := map[string]func() Count{}
	for _, s := range shops {
		pushShop(l, s.project, version, s.releases[week])
		pushShop(l, s.project, "2.0.0", shopRelease{migration: "exit 2"})
		awaitText(l, "a", urlOf(s.project), "version "+s.version)
		stops[s.project] = (&Lab{t: l.t, dir: l.dir, Machines: l.Machines, URL: urlOf(s.project)}).Visit()
	}
	began := time.Now()
	window := "-weekly=" + began.UTC().Add(75*time.Second).Format("Mon 15:04")
	for _, s := range shops {
		l.Waypoint("update", "-project="+s.project, window, "-follow=minor", "-min-age=0s")
	}
	for _, s := range shops {
		awaitWeeklyUpdate(l, s.project, began)
	}
	for _, s := range shops {
		r := s.releases[week]
		count := stops[s.project]()
		count.WantNoLoss(l.t)
		l.t.Logf("%s has paused writes for %s", r.name, count.Pause.Round(100*time.Millisecond))
		if count.FailedReads+count.FailedWrites > 0 && !r.isSlow {
			l.t.Errorf("visitors have noticed %s: %s", r.name, count)
		}
		image := s.project + ":" + version
		if r.heldBack != "" {
			in.await(l, "Weekly update of "+s.project+" was held back", image, r.heldBack)
		} else {
			in.await(l, "Weekly update of "+s.project+" succeeded", image, "The rehearsal has compared", "waypoint restore -project="+s.project)
			s.version = version
		}
		awaitText(l, "a", urlOf(s.project), "version "+s.version)
	}
}

// awaitWeeklyUpdate waits for the end of one that was queued after a time, and logs its output.
func awaitWeeklyUpdate(l *Lab, project string, after time.Time) {
	l.t.Helper()
	var list jobpb.ListResponse
	var id string
	polls := time.Tick(3 * time.Second)
	l.Until(10*time.Minute, func() error {
		<-polls
		err := askJSON(l, &list, "job", "list", "-project="+project, "-workspace=default")
		for _, job := range list.GetJobs() {
			if job.IsWeeklyUpdate() && job.GetCreatedAt().AsTime().After(after) && job.GetEndedAt() != nil {
				id = job.GetId()
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("no weekly update of %s has ended", project))
	})
	printed, _ := l.Laptop("waypoint", "job", "watch", id).CombinedOutput() // The message says whether it has succeeded.
	l.t.Log(string(printed))
}
