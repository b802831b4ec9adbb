//go:build hosts

package hosts

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/historypb"
	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/s3"
	"waypoint/test/trials"
)

// fragileSite is a site with the ways in which its owner can lose data.
type fragileSite struct {
	versionedSite
	app string // has the uploads
	// volume is the one with the uploads, mount is where the app has it, and uploads is their directory in it.
	volume, mount, uploads string
	dropTable              []string // the arguments of a command
	hasArchive             bool     // its database can go back to any second
}

func deployFragileSites(l *Lab) []fragileSite {
	wordpress := deployVersionedWordPress(l)
	wordpress.harmful = edited(l, wordpress.harmful, "compose.yaml", "exit 1", "trap exit TERM WINCH; wait")
	return []fragileSite{{
		versionedSite: wordpress, app: "wordpress", volume: "wordpress", mount: "/var/www/html", uploads: "wp-content/uploads",
		dropTable: []string{"exec", "-app=db", "--",
			"mariadb", "--user=root", "--password=example-root-password", "wordpress", "--execute=DROP TABLE wp_posts"},
	}, deployFragileGuestbook(l)}
}

func deployFragileGuestbook(l *Lab) fragileSite {
	return fragileSite{
		versionedSite: deployVersionedGuestbook(l), app: "web", volume: "pictures", mount: "/pictures", uploads: ".",
		dropTable: []string{"database", "connect", "db", "--", "--command=DROP TABLE entries"}, hasArchive: true,
	}
}

// run runs a command of Waypoint for the site, which must succeed.
func (s fragileSite) run(l *Lab, args ...string) string {
	l.t.Helper()
	words := 1
	if args[0] == "database" || args[0] == "backup" {
		words = 2
	}
	return l.Waypoint(slices.Concat(args[:words], []string{"-project=" + s.project}, args[words:])...)
}

// backUp lets visitors write, makes a backup of all that, and returns its ID.
func (s fragileSite) backUp(l *Lab) string {
	l.t.Helper()
	visitAll(l, s.site)()
	var printed string
	l.Until(revertLimit, func() (err error) { // A database that is new needs a backup of its own first.
		printed, err = Output(l.Laptop("waypoint", "backup", "now", "-project="+s.project))
		return err
	})
	l.t.Log(printed)
	var list historypb.Listing
	must.NoError(l.t, askJSON(l, &list, "backup", "list", "-project="+s.project))
	return list.GetBackups()[0].GetId()
}

// nextSecond returns a value for -at that lies after all that has happened, and before all that follows.
func nextSecond(l *Lab) string {
	at := time.Now().Truncate(time.Second).Add(time.Second)
	must.NoError(l.t, harness.Pause(l.t.Context(), time.Until(at)+time.Second))
	return "-at=" + at.UTC().Format(time.RFC3339)
}

func (s fragileSite) loseUpload(l *Lab) {
	s.backUp(l)
	shell := func(script string) string {
		return strings.TrimSpace(s.run(l, "exec", "-app="+s.app, "--", "sh", "-ec", "cd "+s.mount+"; "+script))
	}
	file := shell("find " + s.uploads + " -type f | sort | head -n 1")
	describe := fmt.Sprintf("if [ -e %s ]; then stat -c '%%u:%%g %%a' %[1]s; md5sum %[1]s; else echo gone; fi", file)
	before, at := shell(describe), nextSecond(l)
	shell("rm " + file)
	s.failures = nil
	verify := visitAll(l, s.site)
	undo := s.run(l, "restore", approve, at, s.volume+":/"+file)
	if after := shell(describe); after != before {
		l.t.Fatalf("the restored file is %q, want %q", after, before)
	}
	redo := runUndo(l, undo)
	if after := shell(describe); after != "gone" {
		l.t.Fatalf("after the undo, the file is %q", after)
	}
	runUndo(l, redo)
	verify()
	s.wantNoFailure(l)
}

func (s fragileSite) loseTable(l *Lab) {
	s.backUp(l)
	if s.hasArchive {
		visitAll(l, s.site)() // No backup of the workspace has these.
	}
	at := nextSecond(l)
	s.run(l, s.dropTable...)
	s.goBackAndForth(l, at, "db")
}

func (s fragileSite) updateBadly(l *Lab, fromBucket bool) {
	back := s.backUp(l)
	printed, _ := upCommand(l, s.project, s.harmful).CombinedOutput() // Only the guestbook crashes.
	l.t.Log(string(printed))
	if !fromBucket {
		var list historypb.Listing
		must.NoError(l.t, askJSON(l, &list, "backup", "list", "-project="+s.project))
		back = "-before=" + list.GetBackups()[0].GetDeployments()[0]
	}
	s.goBackAndForth(l, back)
}

// goBackAndForth restores a site that has lost data while visitors try to write, undoes that, and undoes the undo.
func (s fragileSite) goBackAndForth(l *Lab, args ...string) {
	s.awaitLoss(l)
	harmedVersions := servingVersions(l, s.project)
	began := time.Now()
	stop := s.Start(l.t.Context(), s.pause, Addr("a"), Addr("b"), Addr("c"))
	l.t.Cleanup(stop)
	undo := s.run(l, append([]string{"restore", approve}, args...)...)
	ended := time.Now()
	awaitWrites(l, s.site)
	stop()
	s.forget(began, ended)
	s.wantAll(l)

	redo := runUndo(l, undo)
	s.awaitLoss(l)
	if versions := servingVersions(l, s.project); versions != harmedVersions {
		l.t.Errorf("after the undo, the deployments %s serve, want %s", versions, harmedVersions)
	}
	runUndo(l, redo)
	s.wantAll(l)
	s.destroyReplaced(l)
}

// forget takes the writes that were sent between two times out of the ledger, and returns their names.
func (s fragileSite) forget(from, to time.Time) (names []string) {
	s.confirmed = slices.DeleteFunc(s.confirmed, func(r record) bool {
		isBetween := !r.sent.Before(from) && r.sent.Before(to)
		if isBetween {
			names = append(names, r.name)
		}
		return isBetween
	})
	if site, ok := s.Ledger.app.(*wordpress); ok { // It also remembers the pictures whose posts have failed.
		site.pictures.Range(func(name, _ any) bool {
			if !slices.ContainsFunc(s.confirmed, func(r record) bool { return r.name == name }) {
				site.pictures.Delete(name)
			}
			return true
		})
	}
	return names
}

// awaitLoss waits until the site cannot show its first write.
func (s fragileSite) awaitLoss(l *Lab) {
	l.t.Helper()
	l.Until(time.Minute, func() error {
		missing, err := s.Ledger.app.Missing(l.t.Context(), newClient(l.Dial), []string{s.confirmed[0].name})
		if err == nil && len(missing) == 0 {
			return errors.New("the site has lost nothing")
		}
		return nil
	})
}

// runUndo runs the command with which the output of a restore ends, and returns its output.
func runUndo(l *Lab, printed string) string {
	l.t.Helper()
	found := regexp.MustCompile(`(?m)^To undo this, run: (waypoint restore .*)$`).FindStringSubmatch(printed)
	if found == nil {
		l.t.Fatal("the restore has not said how to undo it")
	}
	return l.show(l.Laptop("sh", "-c", found[1]+" "+approve))
}

// TestRestoreFaults takes the runner, the writer or the leader from the restore of a whole site from the bucket.
func TestRestoreFaults(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	setUpBucket(l, s3.Serve(t, l.Listen()), filepath.Join(l.dir, "waypoint.recovery"))
	s := deployFragileGuestbook(l)
	steps := []updateStep{
		{name: "fetch", text: "==> fetch volume"},
		{name: "install", text: "==> restore volume"},
		{name: "verify", text: "==> verify"},
	}
	var all []namedStep
	for _, step := range steps {
		for _, fault := range updateFaults()[:3] {
			all = append(all, namedStep{fault.name + " at " + step.name, func(l *Lab) { s.interruptRestore(l, step, fault) }})
		}
	}
	runSteps(l, trials.Draw(t, 2, all))
}

// interruptRestore expects a restore that fails to change nothing, and to end when it is repeated.
func (s fragileSite) interruptRestore(l *Lab, step updateStep, fault updateFault) {
	victim := gatherOnOneMachine(l, []versionedSite{s.versionedSite})
	restore := []string{"waypoint", "restore", "-project=" + s.project, approve, s.backUp(l)}
	backedUp := time.Now()
	visitAll(l, s.site)()
	began := time.Now()
	interrupted := watch(l, l.Laptop(restore...), step.text)
	select {
	case <-interrupted.printed:
	case <-interrupted.ended:
		l.t.Fatalf("the restore has never printed %q:\n%s", step.text, &interrupted.output)
	}
	if fault.hitsRunner {
		victim = runnerOfRestore(l, s.project)
	}
	fault.inject(l, victim)
	interrupted.wait(l, revertLimit)
	if !l.Machine(victim).Running() {
		l.PowerOn(victim)
	}
	l.awaitCluster("a", "b", "c")
	l.Until(revertLimit, func() error { return wantNoJob(l) })
	if output := interrupted.output.String(); interrupted.code != 0 {
		// A runner can be lost between the commit and the end of its job.
		if !strings.Contains(output, "==> commit") {
			s.wantAll(l)
		}
		l.awaitMembers("db", "3 of 3 members")
		awaitVolumes(l, s.project, isWhole)
		l.show(l.Laptop(restore...))
	}
	later := s.forget(backedUp, began)
	s.wantAll(l)
	missing, err := s.Ledger.app.Missing(l.t.Context(), newClient(l.Dial), later)
	if err != nil || len(missing) != len(later) {
		l.t.Errorf("of %d writes after the backup, only %d are gone: %v", len(later), len(missing), err)
	}
	s.destroyReplaced(l)
}

// runnerOfRestore returns the machine whose runner has the restore of a project.
func runnerOfRestore(l *Lab, project string) string {
	var jobs jobpb.ListResponse
	var runners runnerpb.ListResponse
	must.NoError(l.t, askJSON(l, &jobs, "job", "list", "-project="+project))
	must.NoError(l.t, askJSON(l, &runners, "runner", "list"))
	at := slices.IndexFunc(jobs.GetJobs(), func(job *jobpb.Job) bool { return job.GetSpec().RollsBackData() })
	for _, runner := range runners.GetRunners() {
		if at >= 0 && runner.GetId() == jobs.GetJobs()[at].GetRunnerId() {
			return runner.GetHost()
		}
	}
	l.t.Fatal("no runner has the restore")
	return ""
}

// destroyReplaced destroys the databases that restores have kept, because each has three members.
func (s fragileSite) destroyReplaced(l *Lab) {
	if !s.hasArchive {
		return
	}
	names, err := otherDatabases(l)
	must.NoError(l.t, err)
	for _, name := range names {
		if strings.HasPrefix(name, "db-old") {
			s.run(l, "database", "destroy", "-no-backup", "-confirm="+name, name)
		}
	}
}
