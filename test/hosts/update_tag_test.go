//go:build hosts

package hosts

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/google/go-containerregistry/pkg/registry"

	"waypoint/test/harness"
	"waypoint/test/must"
)

const (
	registryAddr = "127.0.0.1:5000"
	movingImage  = registryAddr + "/page:1-alpine"
)

// The page is a script, which shows the build, a file of the project and a file of the volume.
const (
	movingCompose = `services:
  page:
    image: ` + movingImage + `
    pull_policy: missing
    ports: ["8080:8080"]
    volumes: ["data:/data", "./texts:/texts:ro"]
volumes:
  data:
`
	movingDockerfile = `FROM busybox
RUN mkdir -p /www/cgi-bin && cd /www/cgi-bin && \
    printf '#!/bin/sh\necho Content-Type: text/plain; echo; echo %s; cat /texts/motto /data/word' >index.cgi && chmod +x index.cgi
CMD %s; exec httpd -f -p 8080 -h /www
`
)

// serveRegistry lets all machines reach one registry on their loopback, where Docker needs no TLS.
func serveRegistry(l *Lab) {
	server := &http.Server{Handler: registry.New(registry.Logger(log.New(io.Discard, "", 0)))}
	l.t.Cleanup(func() { must.NoError(l.t, server.Close()) })
	for _, m := range l.Machines {
		var listener net.Listener
		must.NoError(l.t, l.inNetwork(m.Name, func() (err error) {
			listener, err = net.Listen("tcp", registryAddr)
			return err
		}))
		go func() { _ = server.Serve(listener) }() // It ends with the test.
	}
}

// moveTag pushes a build that runs a command before it serves.
func moveTag(l *Lab, build, command string) {
	pushImage(l, movingImage, fmt.Sprintf(movingDockerfile, build, command))
}

// pushImage builds an image on a machine, and pushes it to the registry of serveRegistry.
func pushImage(l *Lab, image, dockerfile string) {
	push := l.Machine("a").Command(fmt.Sprintf("docker build --tag=%s - && docker push %[1]s", image))
	push.Stdin = strings.NewReader(dockerfile)
	_, err := Output(push)
	must.NoError(l.t, err)
}

// followTag updates a site without its sources.
func followTag(l *Lab) {
	serveRegistry(l)
	moveTag(l, "first", "echo original >/data/word")
	upIn(l, "page", map[string]string{"compose.yaml": movingCompose, "texts/motto": "onward\n"}, "-host=a")
	moveTag(l, "harmful", "rm /data/word; exit 1")
	upIn(l, "page", nil, "-host=b")
	awaitText(l, "a", urlOf("page"), "first")
	must.NoError(l.t, os.RemoveAll(filepath.Join(l.Home(), "page")))

	wantAll(l.t, l.Waypoint("outdated", "-project=page"), "newer build")
	harness.Prints(l.t, l.Laptop("waypoint", "update", "-project=page"), 1, "is reverted")
	moveTag(l, "second", "echo migrated >>/data/word")
	wantAll(l.t, l.Waypoint("update", "-project=page", "-rehearse"), "Answering as before")
	awaitText(l, "a", urlOf("page"), "first")
	l.Waypoint("update", "-project=page")
	awaitText(l, "a", urlOf("page"), "second", "onward", "original", "migrated")
	wantAll(l.t, l.Waypoint("outdated", "-project=page"), "up to date")
}

// deployAtomicallyIfPossible deploys a site with the setting "auto", until it gets a directory that cannot go back.
func deployAtomicallyIfPossible(l *Lab) {
	const compose = `x-waypoint: {atomic: auto}
services:
  auto:
    image: busybox
    command: [sh, -c, "echo %s >>/data/index.html; exec httpd -f -p 8080 -h /data"]
    ports: ["8080:8080"]
    volumes: ["data:/data"%s]
volumes:
  data:
`
	up := func(word, mount string) string {
		printed := upIn(l, "auto", map[string]string{"compose.yaml": fmt.Sprintf(compose, word, mount)}, "-host=a")
		awaitText(l, "a", urlOf("auto"), "first", word)
		return printed
	}
	up("first", "")
	wantAll(l.t, up("second", ""), "==> hold")
	wantAll(l.t, up("third", `, "/srv:/srv"`), "This deployment is not atomic, because app auto writes to the directory /srv")
}
