//go:build hosts

package hosts

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"waypoint/test/must"
)

// linkLocal is the address of a stand-in on the laptop, which is the machines' router.
const linkLocal = "169.254.77.7"

// probeScript prints a line with its argument, and with the names of what it reaches. Bash and busybox can run it.
//
// An app waits longer. It counts as confined until the machine service has asked Docker about all confined containers
// that are starting, which takes seconds after a boot.
const probeScript = `limit=4
if [ "$1" = app ]; then limit=20; fi
try() {
	if [ -n "$BASH" ]; then
		timeout $limit bash -c "</dev/tcp/$2/$3"
	else
		timeout $limit nc "$2" "$3" -e true
	fi 2>/dev/null && echo "$1"
}
echo "$1" reaches $({
	try link-local ` + linkLocal + ` 8080 &
	try gateway 172.17.0.1 22 &
	for n in 1 2; do try machine 198.18.7.$n 22 & try machine 10.197.0.$n 22 & try server 198.18.7.$n 9701 & done
	try outside 198.18.7.254 8080
} | sort -u).
`

const probingProject = `project = "probe"
database "db" {
  use "postgres" { version = %q }
}
app "web" {
  build {
    use "docker" { no_cache = true }
    hook {
      when    = "before"
      command = ["bash", "-ec", "bash probe hook >hook; test -O hook; test ! -e /etc/waypoint || echo unconfined"]
    }
  }
  deploy {
    use "docker" { replicas = 3 }
  }
}
app "inner" {
  build {
    use "docker" {}
  }
  deploy {
    use "docker" {
      container { internal_segments = ["back"] }
    }
  }
}
`

const probingImage = `FROM busybox
COPY probe hook /
RUN sh probe build >build
CMD sh probe app >app; cat hook build app >index.html; exec httpd -f -p $PORT
`

func TestConfinedJobsStayAwayFromTheMachines(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	l.show(l.Laptop("sh", "-ec", "ip address add "+linkLocal+" dev lo; busybox httpd -p 8080"))
	version := strings.Split(l.show(l.Laptop("cat", "lab.auto.wpvars")), `"`)[1]
	p := forked{l, "probe"}
	files := map[string]string{
		"waypoint.hcl": fmt.Sprintf(probingProject, version), "Dockerfile": probingImage, "probe": probeScript,
	}
	wantAll(t, upIn(l, p.name, files), "unconfined\n")
	login, err := Output(p.cmd("token", "create", "-subject=ci", "-project=probe", "-workspace=ci", "-format=env"))
	must.NoError(t, err)
	output := l.show(l.Laptop("sh", "-aec", login+"\ncd ~/probe; waypoint up -workspace=ci"))
	if found := regexp.MustCompile("unconfined\n|can reach link-local").FindString(output); found != "" {
		t.Errorf("the limited token's job says %q", found)
	}
	wantReach(l, l.Machines...)
	for _, m := range l.Machines {
		labels := m.Run(`docker ps --filter label=waypoint.workspace=ci --format '{{.Names}}={{.Label "waypoint.confined"}};'`)
		if strings.Contains(labels, "=;") {
			t.Errorf("not all containers are confined:\n%s", labels)
		}
	}

	// The engine itself downloads for ADD.
	add := "\ncd ~/probe; echo ADD http://" + linkLocal + ":8080/lab.auto.wpvars / >>Dockerfile; ! waypoint build -workspace=ci 2>&1"
	wantAll(t, l.show(l.Laptop("sh", "-aec", login+add)), "connection refused")
	for _, m := range l.Machines {
		l.Until(recovery, func() error { return m.Command("! nft list table inet waypoint_downloads").Run() })
	}
	p.wants("", "build", "-app=web")

	// The other programs of root keep their link-local services during a confined build.
	a := l.Machine("a")
	id := a.Run("docker run --detach --label waypoint.confined=build busybox sleep 999")
	l.Until(recovery, func() error { return a.Command("nft list table inet waypoint_downloads").Run() })
	a.Run("bash -c '</dev/tcp/" + linkLocal + "/8080' && docker rm --force " + id)

	l.PowerOff("c")
	wantReach(l, a, l.Machine("b"))
	l.PowerOff("a", "b")
	l.PowerOn("a", "b", "c")
	wantReach(l, l.Machines...)
}

// wantReach waits until the machines run three instances of "web" in each workspace, and checks what these, their
// builds and their hooks have reached.
func wantReach(l *Lab, machines ...*Machine) {
	l.t.Helper()
	const script = `for id in $(docker ps --quiet --filter label=waypoint.app=web --filter label=waypoint.workspace=%s); do
		docker exec $id cat index.html; done`
	for workspace, reach := range map[string]string{
		"default": "gateway link-local machine outside server",
		"ci":      "outside server",
	} {
		var pages string
		l.Until(recovery, func() error {
			pages = ""
			for _, m := range machines {
				own, _ := m.Try(fmt.Sprintf(script, workspace)) // An instance may be starting.
				pages += own
			}
			if strings.Count(pages, "app reaches") < 3 {
				return fmt.Errorf("the instances in %s say: %s", workspace, pages)
			}
			return nil
		})
		if strings.Count(pages, "reaches "+reach+".") != strings.Count(pages, "reaches") {
			l.t.Errorf("in %s, each line should have %q:\n%s", workspace, reach, pages)
		}
	}
}
