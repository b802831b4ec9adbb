//go:build hosts

package hosts

import (
	"path/filepath"
	"strings"
	"testing"

	"waypoint/api/copiespb"
	"waypoint/test/harness"
	"waypoint/test/must"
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
	live := deployNotes(l, "notes", "", "")
	visitAll(l, live)()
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
