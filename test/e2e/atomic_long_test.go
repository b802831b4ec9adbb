//go:build faults

package e2e

import (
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

const atomicCompose = `name: whole
x-waypoint: { atomic: true }
services:
  store:
    image: busybox
    pull_policy: never
    command: httpd -f -p 80
  web:
    image: busybox
    pull_policy: never
    depends_on: [store]
    environment: { VERSION: "%d" }
    command: httpd -f -p 80
    ports: ["80"]
  worker:
    image: busybox
    pull_policy: never
    restart: always
    depends_on: [web]
    command: sh -c %q
`

func TestAtomicUpdatesOfContainers(t *testing.T) {
	dockerd.Need(t)
	c := startForContainers(t)
	c.WorkDir = t.TempDir()
	e := editor{c, t}
	write := func(version int, worker string) {
		text := fmt.Appendf(nil, atomicCompose, version, worker)
		must.NoError(t, os.WriteFile(filepath.Join(c.WorkDir, "compose.yaml"), text, 0o600))
	}
	write(1, "exec sleep 6000")
	destroyLater(t, c)
	e.sees("up", "!==> hold")
	e.sees("up -atomic", "!==> hold", "web: skipped")

	write(2, "sleep 8; exit 3")
	e.isRefused("up", "all apps and data are as before")
	e.sees("exec -app=web env", "VERSION=1")

	// interrupted runs "up", and sends it a signal when its new versions run.
	interrupted := func(signal os.Signal) {
		log, err := os.Create(filepath.Join(t.TempDir(), "log"))
		must.NoError(t, err)
		defer log.Close()
		up := c.Command(t.Context(), "up")
		up.Stdout, up.Stderr = log, log
		must.NoError(t, up.Start())
		must.NoError(t, harness.Until(t.Context(), 2*time.Minute, func() error {
			if text, _ := os.ReadFile(log.Name()); !strings.Contains(string(text), "==> verify") {
				return errors.New(string(text))
			}
			return up.Process.Signal(signal)
		}))
		if up.Wait() == nil {
			t.Fatalf("up has succeeded after the signal %s", signal)
		}
	}
	write(3, "exec sleep 6000")
	interrupted(os.Interrupt)
	e.sees("exec -app=web env", "VERSION=1")

	interrupted(os.Kill)
	e.sees("up", `(?s)prepare web.*hold.*start store.*deploy web.*commit`, "!deploy store")
	e.sees("job list", "revert")
	e.sees("exec -app=web env", "VERSION=3")
}
