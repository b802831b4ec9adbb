//go:build hosts

package hosts

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/copiespb"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/released"
	"waypoint/test/s3"
	"waypoint/version"
)

// TestUpgradeKeepsBackupsAndCheckpoints lets the previous release set up the machines and a bucket, deploy all projects,
// back them up and take checkpoints. This build returns to those checkpoints and backups.
func TestUpgradeKeepsBackupsAndCheckpoints(t *testing.T) {
	previous := version.Build().GetPrevious()
	l := startWith(t, previous)
	setUpBucket(l, s3.Serve(t, l.Listen()), filepath.Join(l.dir, "waypoint.recovery"))
	l.Deploy()
	live := deployNotes(l, "notes", "", "")
	visitAll(l, live)()

	projects := []string{"guestbook", live.project}
	backups := map[string]string{}
	mark(l, live, markBackedUp)
	backedUp := slices.Clone(live.confirmed)
	for _, project := range projects {
		backups[project] = backUpNow(l, project)
	}
	mark(l, live, markCheckpointed)
	for _, project := range projects {
		upIn(l, project, nil, "-force") // This takes the checkpoint.
	}
	mark(l, live, markLater)

	upgradeAndLosePower(l, previous, live)
	wantMarks(l, live, markBackedUp, markCheckpointed, markLater)
	live.confirmed = backedUp
	for _, project := range projects {
		l.Waypoint("rollback", "-data", "-project="+project, approve)
	}
	wantMarks(l, live, markBackedUp, markCheckpointed)
	for _, project := range projects {
		l.Waypoint("restore", "-project="+project, approve, backups[project])
	}
	wantMarks(l, live, markBackedUp)
	visitAll(l, live)()
	runReleasedScripts(l, live)
}

// TestUpgradeMovesRedisIntoAReplicatedVolume converts three members of release 0.7, and again after their backup has come back.
func TestUpgradeMovesRedisIntoAReplicatedVolume(t *testing.T) {
	l := startWith(t, "0.7")
	setUpBucket(l, s3.Serve(t, l.Listen()), filepath.Join(l.dir, "waypoint.recovery"))
	l.addToProject(redisCache)
	l.Deploy()
	l.awaitMembers("cache", "3 of 3 members")
	l.redis("set", "word", markBackedUp)
	backup := backUpNow(l, "guestbook")
	l.redis("set", "word", markLater)
	awaitWord := func(want string) {
		t.Helper()
		l.Until(recovery, func() error { return l.wantOutput(want, "database", "connect", "cache", "--", "get", "word") })
	}

	upgradeFrom(l, "0.7")
	wantAll(t, l.Waypoint("up"), "its keys are in volume database-cache")
	awaitWord(markLater)

	lost := awaitVolumes(l, "guestbook", isWhole).GetWriter()
	l.PowerOff(lost)
	awaitWord(markLater)
	l.PowerOn(lost)
	l.wantWhole("a", "b", "c")

	l.Waypoint("restore", approve, backup)
	awaitWord(markBackedUp)
	wantAll(t, l.Waypoint("up"), "its keys are in volume database-cache")
	awaitWord(markBackedUp)
	l.Visit()().WantNoLoss(t)
}

// TestUpgradeKeepsBackupsOfBlocks begins with release 0.3, whose apps have no recipes and whose cluster has no bucket.
func TestUpgradeKeepsBackupsOfBlocks(t *testing.T) {
	l := startWith(t, "0.3")
	l.Deploy()
	live := deployNotes(l, "notes", "", `backup { volume = "data" }`)
	visitAll(l, live)()
	backedUp := backUpWithBlocks(l)
	// Each minute, the end of a WAL segment of 16 MiB pauses writes for longer than the upgrade may.
	alterSystem(l, "SET archive_timeout = 0")
	upgradeAndLosePower(l, "0.3", live)
	alterSystem(l, "RESET archive_timeout")
	restoreAfterUpgrade(l, live, backedUp)
	wantLargeSegmentsSpared(l)
}

// alterSystem changes a parameter in all members of the guestbook's database.
func alterSystem(l *Lab, change string) {
	const script = `docker exec $(docker ps --quiet --filter='name=guestbook-db-[0-9]') psql --host=/tmp --username=postgres \
		--set=ON_ERROR_STOP=1 --command='ALTER SYSTEM %s' --command='SELECT pg_reload_conf()'`
	for _, m := range l.Machines {
		m.Run(fmt.Sprintf(script, change))
	}
}

// wantLargeSegmentsSpared checks that the journal lets the guestbook's database fall behind, says so, and catches up.
func wantLargeSegmentsSpared(l *Lab) {
	stop := l.Visit()
	l.Until(2*time.Minute, func() error { return l.wantOutput("archived only once a minute", "backup", "status") })
	awaitJournals(l, &site{project: "guestbook"})
	stop().WantNoLoss(l.t)
}

// startWith starts a lab, and lets an earlier release set up its machines.
func startWith(t *testing.T, release string) *Lab {
	programs := Released(t, release)
	l := Start(t, Ready)
	l.Use(programs)
	l.Init()
	return l
}

// upgradeFrom takes the machines from a release through each later one to this build, which the laptop then has too.
func upgradeFrom(l *Lab, release string) {
	l.t.Helper()
	l.Use(Programs())
	all := version.Releases()
	present := slices.IndexFunc(all, func(row version.ReleaseRow) bool { return row.Name == release })
	for _, next := range all[present+1 : len(all)-1] {
		l.Waypoint("machine", "upgrade", "-from="+Released(l.t, next.Name), approve)
	}
	l.Waypoint("machine", "upgrade", approve)
	l.Waypoint("operator", "upgrade", "finalize", approve)
}

// upgradeAndLosePower upgrades a cluster whose sites and preview have visitors. Then the writer of the site's volume loses
// power, although nothing was deployed again.
func upgradeAndLosePower(l *Lab, release string, live *site) {
	t := l.t
	preview := previewNotes(l, release)
	stop := l.Visit()
	verify := visitAll(l, live, preview)
	upgradeFrom(l, release)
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
}

// backUpNow returns the ID of a new backup.
func backUpNow(l *Lab, project string) string {
	l.t.Helper()
	printed := l.Waypoint("backup", "now", "-project="+project)
	match := regexp.MustCompile(`(?:backup|checkpoint) (\w{26}) of`).FindStringSubmatch(printed)
	if match == nil {
		l.t.Fatal("the output names no backup")
	}
	return match[1]
}

// These are the names of records that show to which time the data has returned.
const (
	markBackedUp     = "backedup"
	markCheckpointed = "checkpointed"
	markLater        = "later"
)

// mark writes a record to the guestbook's database and to a site's volume.
func mark(l *Lab, live *site, name string) {
	l.t.Helper()
	must.NoError(l.t, sign(l, name))
	must.NoError(l.t, live.app.Write(l.t.Context(), newClient(l.Dial), name))
}

// wantMarks checks that visitors find these marks and no others in the guestbook and in a site. The site must also have
// all of its confirmed writes.
func wantMarks(l *Lab, live *site, want ...string) {
	l.t.Helper()
	live.wantAll(l)
	for _, url := range []string{l.URL + "entries", urlOf(live.project) + "?list"} {
		page, err := l.Get(url)
		must.NoError(l.t, err)
		isMissing := func(name string) bool { return !slices.Contains(strings.Fields(page), name) }
		if got := slices.DeleteFunc([]string{markBackedUp, markCheckpointed, markLater}, isMissing); !slices.Equal(got, want) {
			l.t.Fatalf("%s has the marks %q, want %q", url, got, want)
		}
	}
}

// runReleasedScripts runs those scripts of all releases that need machines.
func runReleasedScripts(l *Lab, live *site) {
	pattern, err := filepath.Abs("../released/testdata/*/hosts/json.sh")
	must.NoError(l.t, err)
	scripts, err := filepath.Glob(pattern)
	if len(scripts) == 0 {
		l.t.Fatalf("no file matches %s: %v", pattern, err)
	}
	for _, script := range scripts {
		moveTo(l, live.project, "a")
		l.show(l.Laptop("bash", "-euxc", released.Script(l.t, script), script))
		live.wantAll(l)
	}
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

// restoreAfterUpgrade gives the cluster a bucket. It restores a new backup, and then those of the blocks.
func restoreAfterUpgrade(l *Lab, live *site, backedUp time.Time) {
	setUpBucket(l, s3.Serve(l.t, l.Listen()), filepath.Join(l.dir, "waypoint.recovery"))
	wantAll(l.t, l.Waypoint("backup", "now", "-project=notes"), `until the next "waypoint up"`)
	upIn(l, "notes", nil)
	l.Waypoint("backup", "now", "-project=notes")
	must.NoError(l.t, live.app.Write(l.t.Context(), newClient(l.Dial), "unsaved"))
	l.Waypoint("restore", "-project=notes", approve)
	live.wantAll(l)
	if list, err := l.Get(urlOf("notes") + "?list"); err != nil || strings.Contains(list, "unsaved") {
		l.t.Errorf("the restored workspace has a later write, or fails with %v", err)
	}

	at := "-at=" + backedUp.UTC().Format(time.RFC3339)
	live.confirmed = slices.DeleteFunc(live.confirmed, func(r record) bool { return r.confirmed.After(backedUp) })
	live.wantRestored(l, at)
	l.Waypoint("restore", "-newest", "-as=earlier", at, "db")
	const names = "SELECT name FROM entries"
	must.NoError(l.t, l.wantOutput(`^backed-up$`, "database", "connect", "earlier", "--", "-Atc", names))
}

// previewNotes lets a release make a public preview of the project notes, which must begin with that project's
// rows.
func previewNotes(l *Lab, release string) *site {
	l.t.Helper()
	block := "preview {\nfrom = \"default\"\npublic = true\n}"
	if release == "0.3" { // All of its previews are public.
		block = `preview { from = "default" }`
	}
	l.show(l.Laptop("sh", "-ec", `cd ~/notes
		echo "$0" >>waypoint.hcl
		waypoint project apply
		waypoint preview up 7`, block))
	copied, err := l.Get(urlOf("notes") + "?list")
	must.NoError(l.t, err)
	preview := notesAt(l, "notes", urlOf("notes-pr-7"))
	for name := range strings.FieldsSeq(copied) {
		preview.confirmed = append(preview.confirmed, record{name: name})
	}
	preview.wantAll(l)
	return preview
}
