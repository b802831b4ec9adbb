//go:build hosts

package hosts

import (
	"fmt"
	"testing"

	"waypoint/test/harness"
)

func TestAVersionThatDamagesFilesAndCrashesChangesNothing(t *testing.T) {
	version := func(script string) map[string]string {
		return map[string]string{"compose.yaml": fmt.Sprintf(`services:
  diary:
    image: busybox
    command: sh -c %q
    ports: ["80:80"]
    volumes: ["data:/data"]
volumes:
  data:
`, script)}
	}
	const serve = "exec httpd -f -p 80 -h /data"
	l := Start(t, Ready)
	l.Init()
	p := forked{l, "diary"}
	upIn(l, p.name, version(serve))
	p.shell("default", "echo intact >page", "")

	damaging := version("echo damaged >/data/page; touch /data/litter; httpd -p 80; sleep 6; exit 1")
	harness.Prints(t, upCommand(l, p.name, damaging, "-atomic"), 1, "all apps and data are as before")
	p.shell("default", "test ! -e litter; cat page", "intact")

	upIn(l, p.name, version("cp /data/page /data/migrated; "+serve), "-atomic")
	p.shell("default", "cat migrated", "intact")
}
