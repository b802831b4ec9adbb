//go:build hosts

package hosts

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/copiespb"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/s3"
	"waypoint/version"
)

// TestUpgradeKeepsDatabasesCopiesAndPreviews lets the previous release set up the machines and deploy all projects.
// Nothing is deployed again before a machine loses power.
func TestUpgradeKeepsDatabasesCopiesAndPreviews(t *testing.T) {
	previous := version.Build().GetPrevious()
	programs := Released(t, previous)
	l := Start(t, Ready)
	l.Use(programs)
	l.Init()
	l.Deploy()
	live := deployNotes(l, "notes", "", `backup { volume = "data" }`)
	visitAll(l, live)()
	backedUp := backUpWithBlocks(l)
	preview := previewNotes(l)

	l.Use(Programs())
	stop := l.Visit()
	verify := visitAll(l, live, preview)
	l.Waypoint("machine", "upgrade", approve)
	stop().WantUnnoticed(t)
	verify()
	for _, m := range l.Machines {
		harness.Prints(t, m.Command("waypoint version -client"), 0, version.Release)
		harness.Prints(t, m.Command("findmnt --output=OPTIONS "+store), 0, "flushoncommit")
	}
	l.Waypoint("preview", "destroy", "7", "-project=notes", approve)

	lost := awaitVolumes(l, live.project, isWhole).GetWriter()
	t.Logf("The writer %s loses power.", lost)
	stop = l.Visit()
	verify = visitAll(l, live)
	l.PowerOff(lost)
	awaitVolumes(l, live.project, func(v *copiespb.Volume) bool { return v.GetWriter() != lost })
	verify()
	stop().WantNoLoss(t)
	l.PowerOn(lost)
	l.wantWhole("a", "b", "c")
	moveTo(l, live.project, "a")

	script, err := filepath.Abs(filepath.Join("../released/testdata", previous, "hosts/json.sh"))
	must.NoError(t, err)
	l.show(l.Laptop("bash", "-eux", script))
	live.wantAll(l)
	restoreAfterUpgrade(l, live, backedUp)
}

// backUpWithBlocks backs up the notes and the guestbook, and returns a time to which both can be restored.
func backUpWithBlocks(l *Lab) time.Time {
	must.NoError(l.t, sign(l, "backed-up"))
	l.Waypoint("volume", "backup", "-project=notes")
	l.Waypoint("database", "backup")
	next := time.Now().Truncate(time.Second).Add(2 * time.Second) // Backups have their times in whole seconds.
	must.NoError(l.t, harness.Pause(l.t.Context(), time.Until(next)))
	return next
}

// restoreAfterUpgrade gives the cluster a bucket. It restores a new backup, and then those of the previous release.
func restoreAfterUpgrade(l *Lab, live *site, backedUp time.Time) {
	setUpBucket(l, s3.Serve(l.t, l.Listen()), filepath.Join(l.dir, "waypoint.recovery"))
	wantAll(l.t, l.Waypoint("backup", "now", "-project=notes"), "no recipe")
	upIn(l, "notes", nil)
	l.Waypoint("backup", "now", "-project=notes")
	must.NoError(l.t, live.app.Write(l.t.Context(), newClient(l.Dial), "unsaved"))
	l.Waypoint("backup", "restore", "-project=notes", approve)
	live.wantAll(l)
	if list, err := l.Get(urlOf("notes") + "?list"); err != nil || strings.Contains(list, "unsaved") {
		l.t.Errorf("the restored workspace has a later write, or fails with %v", err)
	}

	at := "-at=" + backedUp.UTC().Format(time.RFC3339)
	live.confirmed = slices.DeleteFunc(live.confirmed, func(r record) bool { return r.confirmed.After(backedUp) })
	live.wantRestored(l, at)
	l.Waypoint("database", "restore", "db", "-as=earlier", at)
	const names = "SELECT name FROM entries"
	must.NoError(l.t, l.wantOutput(`^backed-up$`, "database", "connect", "earlier", "--", "-Atc", names))
}

// previewNotes makes a preview of the project notes, which must begin with that project's rows.
func previewNotes(l *Lab) *site {
	l.t.Helper()
	l.show(l.Laptop("sh", "-ec", `cd ~/notes
		echo 'preview { from = "default" }' >>waypoint.hcl
		waypoint project apply
		waypoint preview up 7`))
	copied, err := l.Get(urlOf("notes") + "?list")
	must.NoError(l.t, err)
	preview := notesAt(l, "notes", urlOf("notes-pr-7"))
	for name := range strings.FieldsSeq(copied) {
		preview.confirmed = append(preview.confirmed, record{name: name})
	}
	preview.wantAll(l)
	return preview
}
