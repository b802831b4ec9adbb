//go:build hosts

package hosts

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
)

const (
	siteImage  = registryAddr + "/site:latest"
	storeImage = registryAddr + "/store:latest"
)

// siteCompose has four services, and no setting of Waypoint.
const siteCompose = `services:
  web:
    image: ` + siteImage + `
    restart: always
    ports: ["8080:8080"]
    volumes: ["data:/data"]
    depends_on: [db, cache]
  worker:
    image: ` + siteImage + `
    restart: always
    command: [sleep, "86400"]
    depends_on: [db]
  db:
    image: ` + storeImage + `
    restart: always
    volumes: ["rows:/rows"]
  cache:
    image: ` + storeImage + `
    restart: always
volumes:
  data:
  rows:
`

const storeDockerfile = `FROM busybox
CMD mkdir -p /rows && echo stored >/rows/index.html && exec httpd -f -p 8080 -h /rows
`

// siteDockerfile takes a script in base64, which answers at "/", and a command that runs before the server.
const siteDockerfile = `FROM busybox
RUN mkdir -p /www/cgi-bin && cd /www/cgi-bin && echo %s | base64 -d >index.cgi && chmod +x index.cgi && ln -s /data/entries /www/entries
CMD %s; exec httpd -f -p 8080 -h /www
`

// workingScript takes the name of its build. It answers a Visitor as the guestbook does.
const workingScript = `#!/bin/sh
if [ "$REQUEST_METHOD" = POST ]; then
  printf '0\t%%s\n' "$(head -c "$CONTENT_LENGTH" | cut -d= -f2)" >>/data/entries
  printf 'Status: 303 See Other\r\nLocation: /\r\n\r\n'
elif row=$(wget -qO- http://db:8080/); then
  printf 'Content-Type: text/plain\r\n\r\n%s %%s\n' "$row"
else
  printf 'Status: 500 No Database\r\n\r\n'
fi
`

func pushSite(l *Lab, script, command string) {
	pushImage(l, siteImage, fmt.Sprintf(siteDockerfile, base64.StdEncoding.EncodeToString([]byte(script)), command))
}

// visitSite is like Lab.Visit, for the app "web".
func visitSite(l *Lab) (stop func() Count) {
	own := &Lab{t: l.t, dir: l.dir, Machines: l.Machines, URL: urlOf("web")}
	return own.Visit()
}

// startSite starts a cluster with the site of four services.
func startSite(t *testing.T) *Lab {
	l := Start(t, Ready)
	l.Init()
	serveRegistry(l)
	pushImage(l, storeImage, storeDockerfile)
	pushSite(l, fmt.Sprintf(workingScript, "first"), "touch /data/entries")
	upIn(l, "site", map[string]string{"compose.yaml": siteCompose}, "-host=a")
	awaitText(l, "a", urlOf("web"), "first stored")
	return l
}

// wantShortHold visits the site during a command, which must fail no request. The site's apps stop and start at once,
// so the whole pause counts.
func wantShortHold(l *Lab, bar time.Duration, command ...string) Count {
	stop := visitSite(l)
	l.Waypoint(command...)
	count := stop()
	l.t.Logf("the %s has held the site for %s", command[0], count.Pause.Round(100*time.Millisecond))
	if count.FailedReads+count.FailedWrites > 0 {
		l.t.Errorf("visitors have noticed the %s: %s", command[0], count)
	}
	if count.Pause > bar && *bars {
		l.t.Errorf("the bar is %s", bar)
	}
	return count
}

func goodUpdate(l *Lab) {
	pushSite(l, fmt.Sprintf(workingScript, "second"), "true")
	wantShortHold(l, holdBar, "update", "-project=site").WantNoLoss(l.t)
	awaitText(l, "a", urlOf("web"), "second stored")
}

// rehearsedUpdate gives the worker a check first, because an app without one keeps its 10 seconds.
func rehearsedUpdate(l *Lab) {
	files := edited(l, map[string]string{"compose.yaml": siteCompose}, "compose.yaml", `[sleep, "86400"]`,
		`[sleep, "86400"]`+"\n    healthcheck: {test: [CMD, pidof, sleep]}")
	upIn(l, "site", files, "-host=a")
	pushSite(l, fmt.Sprintf(workingScript, "third"), "true")
	l.Waypoint("update", "-project=site", "-rehearse")
	wantShortHold(l, rehearsedHoldBar, "update", "-project=site").WantNoLoss(l.t)
	awaitText(l, "a", urlOf("web"), "third stored")
}

// TestHoldsOfASite is the part of "make bench-update" that needs machines.
func TestHoldsOfASite(t *testing.T) {
	l := startSite(t)
	subtest(l, "a good update", goodUpdate)
	subtest(l, "a rehearsed update", rehearsedUpdate)
	subtest(l, "a restore from the machines", func(l *Lab) {
		backup := backUpOnMachines(l, "site")
		if wantShortHold(l, holdBar, "restore", "-project=site", approve, backup).Lost == 0 {
			l.t.Error("the restored site has all writes from after its backup")
		}
	})
}

func TestASiteWithNoSettingSurvivesItsUpdates(t *testing.T) {
	l := startSite(t)
	subtest(l, "a good build fails no request", goodUpdate)
	for name, status := range map[string]string{
		"a build that answers 500": "500 Internal Server Error",
		"a fresh installation":     `302 Found\r\nLocation: /install`,
	} {
		subtest(l, name+" changes nothing", func(l *Lab) { failUpdate(l, status) })
	}
	subtest(l, "a failed up returns its files", failPlainUp)
}

// failUpdate updates the site to a build that empties its data, opens its port, and answers with a status.
func failUpdate(l *Lab, status string) {
	page, err := l.Get(urlOf("web"))
	must.NoError(l.t, err)
	versions := servingVersions(l, "site")
	pushSite(l, "#!/bin/sh\nprintf 'Status: "+status+`\r\n\r\n'`+"\n", ": >/data/entries")
	stop := visitSite(l)
	code, _, _ := strings.Cut(status, " ")
	printed := refused(l.t, l, "update", "-project=site")
	wantAll(l.t, printed, "answers "+code, "all apps and data are as before")
	stop().WantNoLoss(l.t)
	awaitText(l, "a", urlOf("web"), page)
	if servingVersions(l, "site") != versions {
		l.t.Error("other versions serve than before")
	}
}

// failPlainUp deploys a version that damages the only volume of its workspace, without an atomic update.
func failPlainUp(l *Lab) {
	version := func(command string) map[string]string {
		return map[string]string{"compose.yaml": fmt.Sprintf(`services:
  notes: {image: %q, command: [sh, -c, %q], restart: always, ports: ["8080:8080"], volumes: ["data:/data"]}
volumes:
  data:
`, storeImage, command)}
	}
	upIn(l, "notes", version("[ -e /data/index.html ] || echo sound >/data/index.html; exec httpd -f -p 8080 -h /data"), "-host=a")
	harmful := upCommand(l, "notes", version("echo damaged >/data/index.html; exit 3"), "-host=a")
	harness.Prints(l.t, harmful, 1, "the files of notes are as before")
	awaitText(l, "a", urlOf("notes"), "sound")
}
