//go:build faults

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"waypoint/test/dockerd"
)

// statusDockerfile takes a base image. The app responds with the status in a file.
const statusDockerfile = `FROM %s
WORKDIR /app
COPY page.status .
RUN mkdir cgi-bin && cd cgi-bin && printf '#!/bin/sh\necho "Status: $(cat /app/page.status)"; echo' >index.cgi && chmod +x index.cgi
CMD exec httpd -f -p $PORT
`

func TestAVersionThatOnlyFailsIsNotReleased(t *testing.T) {
	d := newDeveloper(t, "erring")
	d.writes("Dockerfile", fmt.Sprintf(statusDockerfile, dockerd.Unpublished(t, "busybox")))
	d.writes("waypoint.hcl", strings.Replace(fmt.Sprintf(ownProject, d.project, ""), "  build", `  health { start = "5s" }`+"\n  build", 1))
	deploys := func(status string, succeeds bool, want string, flags ...string) string {
		d.writes("page.status", status)
		return d.sees(succeeds, want, append([]string{"up", "-remote"}, flags...)...)
	}

	deploys("500 Broken", true, "has not answered a request")
	if printed := deploys("500 Still broken", true, "") + deploys("200 OK", true, ""); strings.Contains(printed, "Warning") {
		t.Errorf("versions that are no worse have got a warning:\n%s", printed)
	}

	deploys("500 Broken", false, "answers 500 instead of 200")
	if _, err := d.cluster.Nodes[0].Get(t.Context(), "web.localhost"); err != nil {
		t.Errorf("the earlier version does not serve: %v", err)
	}
	deploys("500 Broken", true, "", "-skip-checks")
	deploys("200 OK", true, "")
	deploys("404 Gone", true, "Warning: v7 of web answers 404 instead of 200")
}

func TestAFailedFirstContainerHasAShell(t *testing.T) { newDeveloper(t, "unready").setsUpByHand() }

func TestAFailedFirstServiceHasAShell(t *testing.T) {
	newDeveloper(t, "unready", "-swarm").setsUpByHand()
}

func (d *developer) setsUpByHand() {
	d.writes("Dockerfile", "FROM "+dockerd.Unpublished(d.T, "busybox")+"\nCMD test -e /data/tables && exec httpd -f -p $PORT\n")
	for _, policy := range []string{"never", "always"} {
		d.writes("waypoint.hcl", fmt.Sprintf(ownProject, d.project, `volumes = ["data:/data"]`+"\n"+`restart = "`+policy+`"`))
		d.sees(false, "waypoint run -app=web", "up", "-remote")
		d.sees(true, "reached", "run", "--", "sh", "-c", "sleep 3 && echo $WORD")
		d.sees(true, "", "status")
	}

	d.sees(true, "", "run", "--", "touch", "/data/tables")
	d.sees(true, "", "up", "-remote")
	running := dockerd.Docker(d.T, "ps", "--format={{.Names}}", "--filter=label=waypoint.app=web")
	if strings.Contains(running, "-v2-") || !strings.Contains(running, "-v3-") {
		d.Errorf("these containers run: %q, want only that of v3", running)
	}
}
