//go:build hosts

package hosts

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
)

// changingNotes returns a version of the app on SQLite with some further volumes. Its migration notes the version.
func changingNotes(l *Lab, version int, volumes ...string) map[string]string {
	files := filesOf(l, "testdata/notes")
	files["Dockerfile"] += fmt.Sprintf("ENV VERSION=%d\n", version)
	files["waypoint.hcl"] = fmt.Sprintf(notesProject, "notes", "", `before_release = ["sh", "-c", "echo $VERSION >/data/schema"]`)
	for _, name := range volumes {
		files = edited(l, files, "waypoint.hcl", `"data:/data"`, fmt.Sprintf(`"data:/data", "%s:/%[1]s"`, name))
	}
	return files
}

// No backup ends after the first one, as if the site were very large. So only the journal can bring back what follows.
func TestASiteThatKeepsChangingLosesSeconds(t *testing.T) {
	const deployEvery = time.Minute
	l, store, recoveryFile := startJournaled(t, "a")
	shell := func(script string) string {
		return strings.TrimSpace(l.Waypoint("exec", "-project=notes", "-app=notes", "--", "sh", "-ec", script))
	}
	upIn(l, "notes", changingNotes(l, 1, "old"))
	app := notesAt(l, "notes", urlOf("notes"))
	awaitJournals(l, app)
	store.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		isOfRestic := r.Method == http.MethodPut && strings.Contains(r.URL.Path, "/volumes/")
		if isOfRestic {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		return isOfRestic
	})
	stop := app.Start(t.Context(), app.pause, Addr("a"))
	t.Cleanup(stop)

	next := time.Now()
	deploy := func(version int, volumes ...string) {
		must.NoError(t, harness.Pause(t.Context(), time.Until(next)))
		next = time.Now().Add(deployEvery)
		upIn(l, "notes", changingNotes(l, version, volumes...))
	}
	const describeUpload = "cd /new; stat -c '%u %a' . upload; md5sum upload"
	deploy(2, "old", "new")
	upload := shell("chown 33 /new; head -c 1073741824 /dev/urandom >/new/upload; " + describeUpload)
	deploy(3, "new")
	l.Waypoint("destroy", "-project=notes", "-app=notes", approve, "-deployment=v2")
	l.Waypoint("volume", "remove", "-project=notes", "-no-backup", "-confirm=old", "old")
	deploy(4, "new")
	awaitJournals(l, app) // The upload is no longer under way.

	t.Log("the machine is destroyed at a random moment of the next deployment's minute")
	must.NoError(t, harness.Pause(t.Context(), time.Until(next)))
	up := upCommand(l, "notes", changingNotes(l, 5, "new"))
	must.NoError(t, up.Start())
	delay := rand.N(deployEvery)
	must.NoError(t, harness.Pause(t.Context(), delay))
	lostAt := time.Now()
	loseMachines(l)
	stop()
	_ = up.Process.Kill() // It may have ended.
	t.Logf("that was after %s, and the deployment has ended with: %v", delay, up.Wait())
	store.Intercept(nil)
	addWithoutImages(l, "d")
	l.Waypoint("machine", "init", "root@d", "-restore="+recoveryFile)

	app.wantAllUpTo(l, lostAt, lossLimit+min(delay, app.longestPause())) // Visitors wait while a migration is under way.
	if got := shell("echo $VERSION $(cat /data/schema)"); got != "4 4" && got != "5 5" {
		t.Errorf("the version and its data are %q", got)
	}
	if got := shell(describeUpload); got != upload {
		t.Errorf("the upload is %q, want %q", got, upload)
	}
	if volumes, err := volumesOf(l, "notes"); len(volumes) != 2 {
		t.Errorf("the volumes are %v: %v", volumes, err)
	}
}
