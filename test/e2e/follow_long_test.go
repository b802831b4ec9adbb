//go:build faults

package e2e

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// publishAs is publish for a tag with the same version, which the engine does not keep.
func (u *tagUser) publishAs(version string) {
	u.publish(version)
	dockerd.Docker(u, "tag", u.image, u.image+":"+version)
	dockerd.Docker(u, "push", u.image+":"+version)
	dockerd.Docker(u, "rmi", u.image+":"+version)
}

func (u *tagUser) writes(name, text string) {
	must.NoError(u, os.WriteFile(filepath.Join(u.cluster.WorkDir, name), []byte(text), 0o644))
}

func TestAFollowedTagOutlastsUpUntilTheFileChanges(t *testing.T) {
	const text = `{name: ahead, services: {store: {image: "%s:%s", environment: {PORT: 80}, ports: ["80:80"], x-waypoint: {follow: patch}}}}`
	u := newTagUser(t, "ahead", "")
	u.publishAs("16.2.3")
	u.writes("compose.yaml", fmt.Sprintf(text, u.image, "16.2.3"))
	u.sees(true, "", "up")
	for _, version := range []string{"16.2.4", "16.3.0", "17.0.0"} {
		u.publishAs(version)
	}
	u.sees(true, "Answering as before", "update", "-rehearse")
	u.sees(true, "have passed a rehearsal", "update", "-follow=minor")
	u.runs("16.2.4")
	u.publishAs("16.2.5")
	u.sees(true, "have run for 10s", "update")
	for _, command := range [][]string{{"up"}, {"deploy"}, {"destroy", "-auto-approve"}} {
		u.sees(true, "", command...)
		u.sees(true, "keep "+u.image+":16.2.5, to which an update has moved "+u.image+":16.2.3", "up")
		u.runs("16.2.5")
	}
	u.writes("compose.yaml", fmt.Sprintf(text, u.image, "16.2.4"))
	u.sees(true, "", "up")
	u.runs("16.2.4")
}

func TestAnOutdatedBaseIsFoundAndRenewed(t *testing.T) {
	const text = `{name: based, services: {store: {build: {context: ., pull: %t}, environment: {PORT: 80}, ports: ["80:80"]}}}`
	u := newTagUser(t, "based", "")
	u.publish("1")
	u.writes("Dockerfile", "ARG BASE="+u.image+"\nFROM $BASE\nRUN true\n")
	u.writes("compose.yaml", fmt.Sprintf(text, false))
	u.sees(true, "", "up")
	if out := u.sees(true, "skipped", "outdated"); strings.Contains(out, "newer base") {
		t.Error("the base is up to date")
	}
	u.publish("2")
	u.sees(true, "newer base", "outdated")
	dockerd.Docker(t, "rmi", u.image)
	u.writes("compose.yaml", fmt.Sprintf(text, true))
	u.sees(true, "", "up")
	u.runs("2")
	u.sees(true, "skipped", "outdated")
	u.publish("3")
	u.sees(true, "newer base", "outdated")
}

func TestABrowserRehearsesUpdatesAndSetsTheWeek(t *testing.T) {
	u := newFollower(t, "clicks", "docker-ref")
	u.startAgent()
	u.publish("2")
	web := newWebUser(t, u.cluster)
	for _, step := range []struct{ button, version string }{{"Rehearse", "1"}, {"Update", "2"}} {
		web.open("/p/clicks")
		web.follow(step.button)
		web.send(url.Values{})
		web.awaitJob()
		u.runs(step.version)
	}
	web.open("/p/clicks")
	web.follow("Weekly update")
	web.send(url.Values{"start": {"sat 04:00 Europe/Berlin"}, "follow": {"minor"}, "min-age": {"1d"}})
	web.find(`(begins at sat 04:00 Europe/Berlin, and also installs minor versions)`)
}
