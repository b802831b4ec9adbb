//go:build hosts

package hosts

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"waypoint/test/must"
)

// nodeDockerfile makes a stand-in for an image of Node.js. It takes the MiB of the base, which "npm ci" installs once more.
// Debian's busybox has no "install".
const nodeDockerfile = `FROM busybox
RUN mkdir -p /home/node /usr/local/bin && echo node:x:1000:1000::/home/node:/bin/sh >>/etc/passwd && echo node:x:1000: >>/etc/group \
 && dd if=/dev/urandom of=/libraries bs=1M count=%[1]d \
 && printf '%%s\n' '#!/bin/sh' '[ "$1" = ci ] || exec httpd -f -p "$PORT" -h /app' \
    'mkdir node_modules && dd if=/dev/urandom of=node_modules/packages bs=1M count=%[1]d' >/usr/local/bin/npm \
 && printf '%%s\n' '#!/bin/sh' 'mkdir -p "$6" && chown "$3:$5" "$6"' >/usr/local/bin/install && chmod +x /usr/local/bin/*
`

// These are the bars for a change of one line.
const (
	pushTimeBar  = 1.5     // with a large image, to that with a small one
	pushBytesBar = 2 << 20 // to another machine, and to the bucket
)

// pushedApp is a project with the Dockerfile of "waypoint init".
type pushedApp struct {
	name    string
	seconds []float64
}

func newPushedApp(l *Lab, name string, version, mebibytes int) *pushedApp {
	build := l.Machine("a").Command(fmt.Sprintf("docker build --tag=node:%d -", version))
	build.Stdin = strings.NewReader(fmt.Sprintf(nodeDockerfile, mebibytes/2))
	_, err := Output(build)
	must.NoError(l.t, err)
	dir := writeProject(l, name, map[string]string{
		"package.json": `{"scripts": {"start": "node server.js"}}`, "package-lock.json": "{}", ".nvmrc": strconv.Itoa(version),
	})
	l.show(l.Laptop("env", "--chdir="+dir, "waypoint", "init"))
	upIn(l, name, map[string]string{"index.html": "first"}, "-host=a")
	l.Waypoint("backup", "now", "-project="+name)
	return &pushedApp{name: name}
}

// push deploys another text, notes how long that takes, and backs the app up.
func (a *pushedApp) push(l *Lab, text string) {
	began := time.Now()
	upIn(l, a.name, map[string]string{"index.html": text}, "-host=a")
	a.seconds = append(a.seconds, time.Since(began).Seconds())
	awaitText(l, "a", urlOf(a.name), text)
	l.Waypoint("backup", "now", "-project="+a.name)
}

func registryBytes(l *Lab, machine string) int64 {
	size, err := strconv.ParseInt(strings.Fields(l.Machine(machine).Run("du -sb /var/lib/waypoint-runner/waypoint/registry"))[0], 10, 64)
	must.NoError(l.t, err)
	return size
}

// TestCostOfAPush is "make bench-push".
func TestCostOfAPush(t *testing.T) {
	l, store, _ := startJournaled(t, "a", "b")
	small, large := newPushedApp(l, "small", 22, 50), newPushedApp(l, "large", 24, 500)
	var sent, saved []float64
	for round := range 3 {
		for _, app := range []*pushedApp{small, large} {
			sentBefore := registryBytes(l, "b")
			traffic := store.Measure("", func() { app.push(l, fmt.Sprint("line ", round)) })
			if app == large {
				sent = append(sent, float64(registryBytes(l, "b")-sentBefore))
				saved = append(saved, float64(traffic.Uploaded))
			}
		}
	}
	ratio := median(large.seconds) / median(small.seconds)
	t.Logf("up takes %.1f s with 50 MiB and %.1f s with 500 MiB: %.2f times", small.seconds, large.seconds, ratio)
	t.Logf("another machine has got %.0f bytes, and the bucket %.0f", sent, saved)
	if ratio > pushTimeBar && *bars {
		t.Errorf("the bar for the time is %.1f times", pushTimeBar)
	}
	if median(sent) == 0 || median(saved) == 0 || max(median(sent), median(saved)) > pushBytesBar {
		t.Errorf("want some bytes, and at most %d", pushBytesBar)
	}
}
