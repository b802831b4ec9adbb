//go:build hosts

package hosts

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"waypoint/api/checkpointpb"
	"waypoint/api/copiespb"
	"waypoint/internal/task"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/s3"
	"waypoint/test/trials"
)

const (
	// pointSpacing is the longest time between two points of a journal, and lossLimit what the loss of all machines costs.
	pointSpacing = 10 * time.Second
	lossLimit    = 20 * time.Second
	restoreBar   = 3 * time.Minute
)

// startJournaled starts a cluster whose bucket is at SeaweedFS. It returns the store and the recovery file.
func startJournaled(t *testing.T, machines ...string) (*Lab, *s3.Store, string) {
	l := startNetwork(t)
	l.Add(Ready, machines...)
	store, recoveryFile := initJournaled(l, machines...)
	return l, store, recoveryFile
}

// initJournaled is startJournaled for machines that run already.
func initJournaled(l *Lab, machines ...string) (*s3.Store, string) {
	store := s3.ServeSeaweedFS(l.t, l.Listen(), cached("../seaweedfs/bin/weed"))
	recoveryFile := filepath.Join(l.dir, "waypoint.recovery")
	l.Waypoint(slices.Concat([]string{"machine", "init"}, asRoot(machines), []string{"-domain=" + Domain})...)
	setUpBucket(l, store, recoveryFile)
	return store, recoveryFile
}

func asRoot(machines []string) (targets []string) {
	for _, name := range machines {
		targets = append(targets, "root@"+name)
	}
	return targets
}

// awaitJournals waits until "backup status" says that the bucket could restore each site to a time after the call.
func awaitJournals(l *Lab, sites ...*site) {
	l.t.Helper()
	since := time.Now()
	l.Until(5*time.Minute, func() error {
		printed, failure := l.Laptop("env", "--chdir=/", "waypoint", "backup", "status", "-json").Output()
		var status checkpointpb.StatusResponse
		if err := protojson.Unmarshal(printed, &status); err != nil { // The exit code may be about other sites.
			return errors.Join(failure, err)
		}
		for _, s := range sites {
			reaches := func(w *checkpointpb.WorkspaceStatus) bool {
				return w.GetProject() == s.project && w.GetJournalTo().AsTime().After(since)
			}
			if !slices.ContainsFunc(status.GetWorkspaces(), reaches) {
				return fmt.Errorf("the journal of %s is behind: %s", s.project, printed)
			}
		}
		return nil
	})
}

// wantAllUpTo fails the test if a restored site lacks a write that was confirmed longer than a limit before a time, or
// has one that was sent after it. The ledger then forgets the writes that are gone.
func (s *site) wantAllUpTo(l *Lab, at time.Time, limit time.Duration) {
	l.t.Helper()
	var names, missing []string
	for _, r := range s.confirmed {
		names = append(names, r.name)
	}
	l.Until(time.Minute, func() (err error) {
		missing, err = s.app.Missing(l.t.Context(), newClient(l.Dial), names)
		return err
	})
	var lost time.Duration
	s.confirmed = slices.DeleteFunc(s.confirmed, func(r record) bool {
		isMissing := slices.Contains(missing, r.name)
		if isMissing {
			lost = max(lost, at.Sub(r.confirmed))
		} else if r.sent.After(at) {
			l.t.Errorf("%s has a write from %s after the time", s.project, r.sent.Sub(at))
		}
		return isMissing
	})
	l.t.Logf("%s has %d of %d confirmed writes, and lacks the last %.1f s", s.project, len(s.confirmed), len(names), lost.Seconds())
	if lost > limit || len(s.confirmed) == 0 {
		l.t.Errorf("%s may lack at most %s", s.project, limit)
	}
	must.NoError(l.t, s.check(l))
}

// TestTheLossOfAllMachinesCostsSeconds is a part of "make bench-restore".
func TestTheLossOfAllMachinesCostsSeconds(t *testing.T) {
	type loss struct {
		name                   string
		machines, replacements []string
	}
	losses := []loss{
		{"one machine", []string{"a"}, []string{"d"}},
		{"three machines", []string{"a", "b", "c"}, []string{"d", "e", "f"}},
	}
	for _, loss := range trials.Draw(t, 1, losses) {
		t.Run(loss.name, func(t *testing.T) { loseAllUnderWrites(t, loss.machines, loss.replacements) })
	}
}

func loseAllUnderWrites(t *testing.T, machines, replacements []string) {
	l, _, recoveryFile := startJournaled(t, machines...)
	guestbook := deployVersionedGuestbook(l).site
	l.Waypoint("port", "open", "2222")
	deployGitea(l, giteaWithDirectory)
	checkGitea := func(l *Lab) error {
		return l.wantOutput(``, "exec", "-project=gitea", "-app=gitea", "--", "run-gitea", "doctor", "check", "--run=check-db-consistency")
	}
	gitea := &site{Ledger: NewLedger(giteaPackages{}, l.Dial), project: "gitea", pause: time.Second, check: checkGitea}
	blog := deployWordPress(l)
	blog.app = restoredWordPress{blog.app.(*wordpress)}
	sites := []*site{guestbook, gitea, blog}
	awaitJournals(l, sites...)

	var stops []func()
	for _, s := range sites {
		stop := s.Start(t.Context(), s.pause, Addr("a"))
		t.Cleanup(stop)
		stops = append(stops, stop)
	}
	awaitWrites(l, sites...)
	must.NoError(t, harness.Pause(t.Context(), 2*lossLimit+rand.N(pointSpacing)))
	lostAt := time.Now()
	loseMachines(l)
	for _, stop := range stops {
		stop()
	}
	addWithoutImages(l, replacements...)

	began := time.Now()
	printed := l.Waypoint(slices.Concat([]string{"machine", "init"}, asRoot(replacements), []string{"-restore=" + recoveryFile})...)
	took := time.Since(began).Round(time.Second)
	t.Logf("the restore has taken %s, with setting up machines", took)
	if took > restoreBar && *bars {
		t.Errorf("the bar is %s", restoreBar)
	}
	if !strings.Contains(printed, "guestbook/default is not exact") || strings.Contains(printed, "gitea/default is not exact") {
		t.Error("a point is exact with one volume, and not with a database beside it")
	}
	for _, s := range sites {
		s.wantAllUpTo(l, lostAt, lossLimit) // The apps of the ledgers look for the file of each row.
		must.NoError(t, s.write(t.Context(), newClient(l.Dial)))
	}
	awaitJournals(l, sites...)
}

// TestAVolumeWithoutACopyComesBackFromTheJournal removes the lost machine that alone had a volume.
func TestAVolumeWithoutACopyComesBackFromTheJournal(t *testing.T) {
	const advice = "waypoint up -remote -force"
	remove := []string{"waypoint", "machine", "remove", "c", "-force", approve}
	t.Run("at once", func(t *testing.T) {
		loseTheOnlyCopy(t, func(l *Lab, _ *s3.Store) { harness.Prints(t, l.Laptop(remove...), 3, advice) })
	})
	t.Run("after the journal was unreadable", func(t *testing.T) {
		loseTheOnlyCopy(t, func(l *Lab, store *s3.Store) {
			store.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
				isRefused := strings.Contains(r.URL.String(), "journal")
				if isRefused {
					w.WriteHeader(http.StatusForbidden)
				}
				return isRefused
			})
			harness.Prints(t, l.Laptop(remove...), 1, `nothing was changed: try "waypoint restore" later`)
			store.Intercept(nil)
			harness.Prints(t, l.Laptop("waypoint", "restore", "-project=notes", "data"), 3, advice)
		})
	})
}

// loseTheOnlyCopy switches off machine c, which alone has a volume, and checks what a function brings back of that.
func loseTheOnlyCopy(t *testing.T, restore func(*Lab, *s3.Store)) {
	l, store, _ := startJournaled(t, "a", "b", "c")
	deployNotes(l, "notes", "", "")
	moveTo(l, "notes", "c")
	app := deployNotes(l, "notes", "copies = 1", "")
	awaitVolumes(l, app.project, func(v *copiespb.Volume) bool { return len(v.GetHolders()) == 1 })
	l.Waypoint("backup", "now", "-project=notes")
	awaitJournals(l, app)
	stop := app.Start(t.Context(), app.pause, Addr("a"))
	t.Cleanup(stop)
	must.NoError(t, harness.Pause(t.Context(), lossLimit+pointSpacing))
	lostAt := time.Now()
	l.PowerOff("c")
	stop()
	l.Until(2*time.Minute, func() error { return l.wantOutput(`c .* dead`, "operator", "members") })
	restore(l, store)
	upIn(l, app.project, nil, "-remote", "-force")
	app.wantAllUpTo(l, lostAt, lossLimit)
	must.NoError(t, app.write(t.Context(), newClient(l.Dial)))
	awaitJournals(l, app)
}

// journaledSite is a site that goes back to points of its journal.
type journaledSite struct {
	fragileSite
	firstDrop time.Time
}

// TestADroppedTableComesBackFromTheJournal makes no backup by hand before a restore. Both sites take each step at once.
func TestADroppedTableComesBackFromTheJournal(t *testing.T) {
	l, store, _ := startJournaled(t, "a", "b", "c")
	fragile := deployFragileSites(l)
	blog, guestbook := &journaledSite{fragileSite: fragile[0]}, &journaledSite{fragileSite: fragile[1]}
	blog.Ledger.app = restoredWordPress{blog.Ledger.app.(*wordpress)}
	both := func(step func(*journaledSite, *Lab)) func(*Lab) {
		return func(l *Lab) {
			for _, s := range []*journaledSite{blog, guestbook} {
				subtest(l, s.project, func(l *Lab) {
					l.t.Parallel()
					step(s, l)
				})
			}
		}
	}
	runSteps(l, []namedStep{
		{"at first", both((*journaledSite).loseTable)},
		{"a bad bucket stops no site", func(l *Lab) { troubleBucket(l, store, blog.site, guestbook.site) }},
		{"the writer is lost", func(l *Lab) { loseWriter(l, blog.site, guestbook.site) }},
		{"after that and a restore", both((*journaledSite).loseTable)},
		{"after an update", both((*journaledSite).updateAndLoseTable)},
		{"a test replays the journal", guestbook.testBackup},
		{"a fork and a file of a time", guestbook.readPast},
		{"a missing object is named", func(l *Lab) { guestbook.loseObject(l, store) }},
		{"back across all that", both((*journaledSite).returnToFirstDrop)},
	})
}

// visit lets a visitor write for longer than a point can be old. It returns a whole second while that visitor was busy.
func (s *journaledSite) visit(l *Lab) time.Time {
	awaitJournals(l, s.site)
	stop := s.Start(l.t.Context(), s.pause/2, Addr("a"))
	defer stop()
	awaitWrites(l, s.site)
	must.NoError(l.t, harness.Pause(l.t.Context(), pointSpacing+rand.N(pointSpacing)))
	at := time.Now().Truncate(time.Second)
	awaitWrites(l, s.site)
	return at
}

func atFlag(at time.Time) string { return "-at=" + at.UTC().Format(time.RFC3339) }

func (s *journaledSite) loseTable(l *Lab) {
	at := s.visit(l)
	if s.firstDrop.IsZero() {
		s.firstDrop = at
	}
	s.run(l, s.dropTable...)
	s.awaitLoss(l)
	awaitJournals(l, s.site)
	s.returnTo(l, at)
}

func (s *journaledSite) returnTo(l *Lab, at time.Time) {
	printed := s.run(l, "restore", approve, atFlag(at))
	if !regexp.MustCompile(`That point is (not )?exact`).MatchString(printed) {
		l.t.Error("the restore has not said which kind of point it takes")
	}
	s.wantAllUpTo(l, at, pointSpacing)
	s.destroyReplaced(l)
}

func (s *journaledSite) updateAndLoseTable(l *Lab) {
	upIn(l, s.project, s.good(), "-atomic")
	s.loseTable(l)
}

func (s *journaledSite) returnToFirstDrop(l *Lab) { s.returnTo(l, s.firstDrop) }

// troubleBucket lets the store be slow, full and away, each for longer than the journals wait between two uploads.
func troubleBucket(l *Lab, store *s3.Store, sites ...*site) {
	awaitJournals(l, sites...)
	for _, s := range sites {
		s.failures = nil
	}
	generation := awaitVolumes(l, sites[0].project, isWhole).GetGeneration()
	verify := visitAll(l, sites...)
	slow := func(_ http.ResponseWriter, r *http.Request) bool {
		return task.Sleep(r.Context(), 2*pointSpacing) != nil
	}
	for _, begin := range []func(){
		func() { store.Intercept(slow) },
		func() { store.Intercept(s3.Full) },
		func() { store.SetReachable(false) },
	} {
		begin()
		must.NoError(l.t, harness.Pause(l.t.Context(), pointSpacing))
		awaitWrites(l, sites...)
	}
	printed, _ := l.Laptop("waypoint", "backup", "status").CombinedOutput() // Only a long outage changes the exit code.
	wantAll(l.t, string(printed), "The journal does not reach up to now")
	store.Intercept(nil)
	store.SetReachable(true)
	awaitJournals(l, sites...)
	verify()
	for _, s := range sites {
		s.wantNoFailure(l)
	}
	if awaitVolumes(l, sites[0].project, isWhole).GetGeneration() != generation {
		l.t.Error("the volumes have moved, although only the bucket had a fault")
	}
}

// loseWriter switches off the writer of the first site's volumes under visitors, and then switches it on again.
func loseWriter(l *Lab, sites ...*site) {
	victim := awaitVolumes(l, sites[0].project, isWhole).GetWriter()
	witness := map[bool]string{true: "b", false: "a"}[victim == "a"]
	for _, s := range sites {
		defer s.Start(l.t.Context(), s.pause, Addr(witness))()
	}
	awaitWrites(l, sites...)
	l.PowerOff(victim)
	awaitWrites(l, sites...)
	awaitJournals(l, sites...)
	l.PowerOn(victim)
	l.awaitCluster("a", "b", "c")
	l.awaitMembers("db", "3 of 3 members")
	awaitVolumes(l, "", isWhole)
}

func (s *journaledSite) testBackup(l *Lab) {
	s.visit(l)
	s.run(l, "backup", "now")
	wantAll(l.t, s.run(l, "backup", "test"), "are sound", "the journal leads from the backup before to the same files")
}

// readPast deletes a file that no backup has, and finds it in the past.
func (s *journaledSite) readPast(l *Lab) {
	shell := func(script string) { s.run(l, "exec", "-app="+s.app, "--", "sh", "-ec", "cd "+s.mount+"; "+script) }
	shell("echo short-lived >note")
	awaitJournals(l, s.site)
	at := nextSecond(l)
	shell("rm note")
	awaitJournals(l, s.site)
	l.Waypoint("volume", "cp", "-project="+s.project, at, s.volume+":/note", "note")
	harness.Prints(l.t, l.Laptop("cat", "note"), 0, "short-lived")
	l.Waypoint("workspace", "fork", "-project="+s.project, at, "default", "past")
	wantAll(l.t, s.run(l, "exec", "-workspace=past", "-app="+s.app, "--", "cat", s.mount+"/note"), "short-lived")
	l.Waypoint("workspace", "destroy", "-project="+s.project, "-confirm=past", "past")
	s.run(l, "restore", approve, at, s.volume+":/note")
	shell("grep short-lived note")
}

// loseObject deletes the first entry after a time, and asks for a later time.
func (s *journaledSite) loseObject(l *Lab, store *s3.Store) {
	good := s.visit(l)
	late := s.visit(l)
	awaitJournals(l, s.site)
	var lost string
	store.DeleteAll(l.t, func(name string) bool {
		var sequence, generation, millis int64
		_, err := fmt.Sscanf(path.Base(name), "%d-%d-%d", &sequence, &generation, &millis)
		if lost != "" || err != nil || !strings.Contains(name, "/journal/"+s.project+"/") || millis <= good.UnixMilli() {
			return false
		}
		lost = fmt.Sprintf("%s/%012d-", path.Base(path.Dir(name)), sequence)
		return true
	})
	wantAll(l.t, s.run(l, "restore", approve, atFlag(late)), "ends at the last good point", lost, "is missing")
	s.wantAllUpTo(l, good, pointSpacing)
	s.destroyReplaced(l)
}
