//go:build hosts

package hosts

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// awaitSlice is the start of a build block whose hook fails unless it gets into the slice for builds.
const awaitSlice = `build {
	hook {
		when    = "before"
		command = ["timeout", "60", "sh", "-c", "until grep waypoint-builds.slice /proc/self/cgroup; do sleep 1; done"]
	}`

func TestAMachineLimitsHooksAndTheFilesOfContainers(t *testing.T) {
	l := Start(t, Ready)
	l.Waypoint("machine", "init", "root@a", "-domain="+Domain)
	files := filesOf(l, "testdata/notes")
	files["waypoint.hcl"] = strings.Replace(fmt.Sprintf(notesProject, "notes", "", ""), "build {", awaitSlice, 1)
	upIn(l, "notes", files)

	// The space is only allocated, so the real disk does not fill.
	a := l.Machine("a")
	a.Run(`fallocate --length=$(($(df --output=avail / | tail -1) - 1400 * 1024))KiB /filler
		app=$(docker ps --quiet --filter=label=waypoint.app=notes | head -1)
		for i in {1..20}; do
			[ "$(docker inspect --format={{.State.Paused}} $app)" = false ] || break
			fallocate --length=50M /proc/$(docker inspect --format={{.State.Pid}} $app)/root/grown-$i
			sleep 2
		done`)
	l.Until(time.Minute, func() error {
		printed, _ := l.Laptop("waypoint", "status", "-project=notes").CombinedOutput() // It fails for this problem.
		if !strings.Contains(string(printed), "notes/notes is paused on a") {
			return fmt.Errorf("the status does not mention the pause:\n%s", printed)
		}
		return nil
	})
	a.Run("rm /filler")
	notesAt(l, "notes", urlOf("notes"))
}
