//go:build hosts

package hosts

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/copiespb"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// TestVolumesWithCopies shares one cluster among its subtests, each of which has a project of its own.
func TestVolumesWithCopies(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	testVolumes(l)
}

func testVolumes(l *Lab) {
	subtest(l, "a move fails no request", moveFailsNoRequest)
	subtest(l, "shared versions run side by side", sharedVersionsRunSideBySide)
	subtest(l, "restore from before a deployment", restoreFromBeforeADeployment)
	subtest(l, "a version that crashes", versionThatCrashes)
	subtest(l, "a backup is of one instant", backupIsOfOneInstant)
	subtest(l, "a plain volume is converted", plainVolumeIsConverted)
	subtest(l, "a directory of a Compose file", directoryOfAComposeFile)
	subtest(l, "reboots move the writer", rebootsMoveTheWriter)
	// These are last, because a machine that is back from a power cut can make the swarm elect another leader.
	subtest(l, "WordPress survives its machine", wordPressSurvivesItsMachine)
	subtest(l, "files go in and out", filesGoInAndOut)
}

func wordPressSurvivesItsMachine(l *Lab) {
	blog := deployWordPress(l)
	writer := awaitVolumes(l, blog.project, isWhole).GetWriter()
	verify := visitAll(l, blog)
	awaitWrites(l, blog)

	cut := time.Now()
	l.PowerOff(writer)
	var page string
	l.Until(recovery, func() (err error) {
		page, err = l.Get(urlOf("wordpress"))
		return err
	})
	took := time.Since(cut)
	l.t.Logf("the site answers again %s after the power cut", took.Round(100*time.Millisecond))
	if took > 45*time.Second {
		l.t.Error("the site must answer within 45 s")
	}
	if !strings.Contains(page, "/wp-content/uploads/") {
		l.t.Errorf("the front page shows no picture: %s", page)
	}
	verify()

	l.PowerOn(writer)
	awaitVolumes(l, blog.project, isWhole)
}

// wantNoFailure fails the test if a request to a site has failed. The visits must have ended.
func (s *site) wantNoFailure(l *Lab) {
	l.t.Helper()
	if len(s.failures) > 0 {
		l.t.Errorf("requests have failed:\n%s", strings.Join(s.failures, "\n"))
	}
}

// longestPause returns the longest time between two confirmed writes. The visits must have ended.
func (s *site) longestPause() (longest time.Duration) {
	for i := 1; i < len(s.confirmed); i++ {
		longest = max(longest, s.confirmed[i].confirmed.Sub(s.confirmed[i-1].confirmed))
	}
	return longest.Round(10 * time.Millisecond)
}

func moveFailsNoRequest(l *Lab) {
	app := deployNotes(l, "moving", "", "")
	verify := visitAll(l, app)
	before := awaitVolumes(l, app.project, isWhole)
	for _, machine := range append(before.GetConfirmers(), before.GetWriter()) {
		moveTo(l, app.project, machine)
		awaitWrites(l, app)
	}
	verify()
	app.wantNoFailure(l)
	l.t.Logf("the longest pause of writes was %s", app.longestPause())
	for _, name := range before.GetConfirmers() {
		l.Machine(name).Run("! test -e " + copiespb.Path(before.GetId()))
	}
}

func sharedVersionsRunSideBySide(l *Lab) {
	app := deployNotes(l, "shared", "shared = true", "")
	awaitVolumes(l, app.project, isWhole)
	verify := visitAll(l, app)
	// The new version takes long to start, which would show if the old one were stopped first.
	slow := filesOf(l, "testdata/notes")["Dockerfile"] + "CMD sleep 10; exec apache2-foreground\n"
	upIn(l, app.project, map[string]string{"Dockerfile": slow})
	verify()
	app.wantNoFailure(l)
	if pause := app.longestPause(); pause > 5*time.Second {
		l.t.Errorf("the deployment has paused writes for %s", pause)
	}
}

// wantRestored runs a command that restores a site's volume. Then the site must have all that it had confirmed before
// the test's last write, and must lack that write.
func (s *site) wantRestored(l *Lab, flags ...string) {
	l.t.Helper()
	client := newClient(l.Dial)
	must.NoError(l.t, s.app.Write(l.t.Context(), client, "late"))
	l.Waypoint(slices.Concat([]string{"restore", "-project=" + s.project, approve}, flags, []string{"data"})...)
	s.wantAll(l)
	missing, err := s.app.Missing(l.t.Context(), client, []string{"late"})
	must.NoError(l.t, err)
	if len(missing) == 0 {
		l.t.Error("the restored volume has a later write")
	}
	// The copies must follow the restore.
	moveTo(l, s.project, awaitVolumes(l, s.project, isWhole).GetConfirmers()[0])
	visitAll(l, s)()
}

func restoreFromBeforeADeployment(l *Lab) {
	app := deployNotes(l, "undo", "", "")
	visitAll(l, app)()
	upIn(l, app.project, nil, "-force")
	app.wantRestored(l, "-before=v2")
}

// versionThatCrashes checks that the previous version gets its volume back, and can still move with it.
func versionThatCrashes(l *Lab) {
	app := deployNotes(l, "crashing", "", "health {\n start = \"15s\"\n}")
	visitAll(l, app)()
	dir := filepath.Join(l.Home(), app.project)
	crashing := filesOf(l, "testdata/notes")["Dockerfile"] + "CMD exit 3\n"
	must.NoError(l.t, os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte(crashing), 0o644))
	harness.Prints(l.t, l.Laptop("env", "--chdir="+dir, "waypoint", "up"), 1, "v2")
	verify := visitAll(l, app)
	moveTo(l, app.project, awaitVolumes(l, app.project, isWhole).GetConfirmers()[0])
	verify()
}

func backupIsOfOneInstant(l *Lab) {
	app := deployNotes(l, "saved", "", "backup {\n volume = \"data\"\n every = \"1h\"\n}")
	verify := visitAll(l, app)
	began := time.Now()
	l.Waypoint("volume", "backup", "-project="+app.project)
	verify()
	app.confirmed = slices.DeleteFunc(app.confirmed, func(r record) bool { return r.confirmed.After(began) })
	app.wantRestored(l)
}

func plainVolumeIsConverted(l *Lab) {
	app := deployNotes(l, "plain", "copies = 1", "", "-host=b")
	if _, err := volumesOf(l, app.project); err == nil {
		l.t.Fatal("the volume has copies although its block asks for none")
	}
	verify := visitAll(l, app)
	deployNotes(l, app.project, "copies = 3", "")
	awaitWrites(l, app)
	moveTo(l, app.project, "c")
	verify()
	l.t.Logf("the longest pause of writes was %s", app.longestPause())
	l.Machine("b").Run("test -s /var/lib/docker/volumes/plain_data/_data/notes.db")
}

func directoryOfAComposeFile(l *Lab) {
	const compose = `services:
  pages:
    image: busybox
    command: httpd -f -p 80 -h /www
    ports: ["80:80"]
    volumes: ["./www:/www"]
    environment: {VERSION: "%d"}
`
	wantPage := func(text string) {
		l.t.Helper()
		harness.Prints(l.t, l.Laptop("curl", "--silent", "--fail", urlOf("pages")), 0, text)
	}
	upIn(l, "pages", map[string]string{"compose.yaml": fmt.Sprintf(compose, 1), "www/index.html": "sent"})
	wantPage("sent")
	l.Waypoint("exec", "-project=pages", "-app=pages", "--", "sh", "-c", "echo written >/www/index.html")
	upIn(l, "pages", map[string]string{"compose.yaml": fmt.Sprintf(compose, 2), "www/index.html": "sent again"})
	moveTo(l, "pages", awaitVolumes(l, "pages", isWhole).GetConfirmers()[0])
	wantPage("written")
}

func rebootsMoveTheWriter(l *Lab) {
	app := deployNotes(l, "rebooted", "", "")
	before := awaitVolumes(l, app.project, isWhole)
	deployNotes(l, "spare", "", "")
	chosen := deployNotes(l, "chosen", "", "")
	home := awaitVolumes(l, chosen.project, isWhole).GetConfirmers()[0]
	moveTo(l, chosen.project, home)
	verify := visitAll(l, app)
	l.Waypoint("machine", "reboot", "-all")
	wantSpreadWriters(l)
	if writer := awaitVolumes(l, chosen.project, isWhole).GetWriter(); writer != home {
		l.t.Errorf("the volume that a user has moved to %s is on %s", home, writer)
	}
	verify()
	l.t.Logf("the longest pause of writes was %s", app.longestPause())
	after := awaitVolumes(l, app.project, isWhole)
	if after.GetGeneration() == before.GetGeneration() || after.GetWholeSince() != before.GetWholeSince() {
		l.t.Errorf("the volume must have moved, without a takeover: %v", after)
	}
	// The next choice of a writer needs to know what the apps use.
	l.Until(recovery, func() error { return l.wantOutput(`"plannedMemoryBytes": *"?[1-9]`, "machine", "list", "-json") })
}

// wantSpreadWriters fails the test if a volume whose machine no user has chosen could move to even out the writers.
func wantSpreadWriters(l *Lab) {
	l.t.Helper()
	volumes, err := volumesOf(l, "")
	must.NoError(l.t, err)
	writes := map[string]int{}
	for _, v := range volumes {
		writes[v.GetWriter()]++
	}
	l.t.Logf("the machines write to %v volumes", writes)
	others := without([]string{"a", "b", "c"}, []string{awaitSpare(l)})
	fewest := min(writes[others[0]], writes[others[1]])
	for _, v := range volumes {
		if v.GetChosenWriter() == "" && writes[v.GetWriter()] > fewest+1 {
			l.t.Errorf("the volume of %s has stayed on %s", v.GetProject(), v.GetWriter())
		}
	}
}

func TestAWriterIsReplaced(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	app := deployNotes(l, "notes", "", "")
	first := awaitVolumes(l, app.project, isWhole)
	verify := visitAll(l, app)

	t.Log("the writer still runs")
	l.Add(Ready, "d")
	l.Waypoint("machine", "replace", first.GetWriter(), "root@d", approve)
	second := awaitVolumes(l, app.project, func(v *copiespb.Volume) bool {
		return isWhole(v) && v.Holder("d") != nil && v.Holder(first.GetWriter()) == nil
	})
	if second.GetWholeSince() != first.GetWholeSince() {
		t.Errorf("the volume must have moved, without a takeover: %v", second)
	}
	l.PowerOff(first.GetWriter())
	awaitWrites(l, app)

	t.Log("the next writer is gone, and its successor has its name")
	gone := second.GetWriter()
	l.PowerOff(gone)
	awaitWrites(l, app)
	l.Until(2*time.Minute, func() error { return l.wantOutput(gone+` .* dead`, "operator", "members") })
	l.Wipe(Ready, gone)
	l.Waypoint("machine", "replace", gone, "root@"+gone, approve)
	moveTo(l, app.project, gone)
	verify()
}

// TestCopiesOutliveTheirMachines removes a writer, and then recovers the cluster from the one machine that is left.
func TestCopiesOutliveTheirMachines(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	app := deployNotes(l, "notes", "", "")
	first := awaitVolumes(l, app.project, isWhole)
	verify := visitAll(l, app)

	t.Log("the writer is removed")
	removed := first.GetWriter()
	l.Waypoint("machine", "remove", removed, approve)
	second := awaitVolumes(l, app.project, func(v *copiespb.Volume) bool {
		return v.GetPhase() == copiespb.Volume_PHASE_ACTIVE && v.Holder(removed) == nil && len(v.GetConfirmers()) == 1
	})
	if second.GetWholeSince() != first.GetWholeSince() {
		t.Errorf("the volume must have moved, without a takeover: %v", second)
	}
	l.PowerOff(removed)
	verify()

	t.Log("the next writer is lost, and the quorum with it")
	second = moveWithinPair(l, app.project, awaitPair(l))
	remaining := second.GetConfirmers()[0]
	l.PowerOff(second.GetWriter())
	l.Until(2*time.Minute, func() error { return l.wantOutput(`dead`, "operator", "members", "-stale") })
	harness.Prints(t, l.Laptop("waypoint", "machine", "recover", "root@"+remaining, approve), 3, "-accept-loss")
	move := []string{"waypoint", "volume", "move", "-project=" + app.project, "-accept-loss"}
	harness.Prints(t, l.Laptop(append(move, "data")...), 2, approve)
	l.Machine(remaining).Run("! test -e " + copiespb.Path(first.GetId()))
	l.show(l.Laptop(append(move, approve, "-no-apps", "data")...))
	upIn(l, app.project, nil, "-remote", "-force") // The only manager of the swarm is lost too.
	visitAll(l, app)()

	t.Log("new machines get copies")
	l.Wipe(Ready, removed, second.GetWriter())
	l.Waypoint("machine", "add", "root@"+removed, "root@"+second.GetWriter())
	moveTo(l, app.project, removed)
	visitAll(l, app)()
}
