//go:build hosts

package hosts

import (
	"context"
	"flag"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/internal/task"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/s3"
	"waypoint/version"
)

var probationRounds = flag.Int("rounds", 3, "how often TestUpgradeGoesBackAndForth goes to this build and back")

// TestUpgradeGoesBackAndForth takes three machines with visitors from the previous release to this build and back. In each
// state it deploys, and restores a backup of the state before. At last it finalizes the upgrade.
func TestUpgradeGoesBackAndForth(t *testing.T) {
	previous := version.Build().GetPrevious()
	l := startWith(t, previous)
	setUpBucket(l, s3.Serve(t, l.Listen()), filepath.Join(l.dir, "waypoint.recovery"))
	l.addToProject(redisCache)
	l.Deploy()
	live := deployNotes(l, "notes", "", "")
	work := newDailyWork(l)

	stop, verify, verifyRedis := l.Visit(), visitByName(l, live), countInRedis(l)
	for round := range *probationRounds {
		t.Logf("round %d", round+1)
		l.Use(Programs())
		wantAll(t, l.Waypoint("machine", "upgrade", approve), "saving a snapshot", "is on probation")
		wantRelease(l, version.Release)
		work.do()

		wantAll(t, l.Waypoint("machine", "upgrade", "-undo", approve), "All machines run "+previous)
		wantRelease(l, previous)
		l.Use(Released(t, previous))
		work.do()
	}

	l.Use(Programs())
	l.Waypoint("machine", "upgrade", approve)
	finalize(l)
	verifyRedis()
	verify()
	wantNoFailure(t, stop())

	// Only now may the block of Redis become what the previous release does not know.
	wantAll(t, l.Waypoint("up"), "its keys are in volume database-cache")
	work.do()
}

// TestUpgradeOfOneMachineGoesBack also cuts the power while the programs are replaced, and loses the admin's connection
// to a machine whose new programs do not start.
func TestUpgradeOfOneMachineGoesBack(t *testing.T) {
	previous := version.Build().GetPrevious()
	programs := Released(t, previous)
	l := startNetwork(t)
	l.Add(Ready, "a")
	l.Use(programs)
	l.Waypoint("machine", "init", "root@a", "-domain="+Domain)
	setUpBucket(l, s3.Serve(t, l.Listen()), filepath.Join(l.dir, "waypoint.recovery"))
	work := newDailyWork(l)
	l.Use(Programs())
	awaitRelease := func(release string) {
		t.Helper()
		l.Until(5*time.Minute, func() error { return l.wantOutput(`alive +voter +`+release, "operator", "members") })
	}

	t.Log("Nobody is there to see that the new server does not start.")
	l.interruptAt("restarting waypoint-server", "machine", "upgrade", "-from="+badRelease(t, doesNotStart), approve)
	l.PowerOff("a")
	l.PowerOn("a")
	awaitRelease(previous)
	wantRelease(l, previous)
	harness.Prints(t, l.Machine("a").Command("journalctl -u waypoint-upgrade"), 0, "going back to the previous ones")

	t.Log("The power fails in the middle of a good upgrade.")
	l.interruptAt("restarting waypoint-server", "machine", "upgrade", approve)
	l.PowerOff("a")
	l.PowerOn("a")
	awaitRelease(version.Release)
	l.Waypoint("machine", "upgrade", approve)
	wantRelease(l, version.Release)
	work.do()

	l.Waypoint("machine", "upgrade", "-undo", approve)
	wantRelease(l, previous)
	wantAll(t, l.Waypoint("machine", "upgrade", "-undo"), "nothing to undo")
	work.do()

	l.Waypoint("machine", "upgrade", approve)
	finalize(l)
	work.do()
}

// TestTenGoodUpgradesAreKept changes between two builds of this release while the sites have visitors.
func TestTenGoodUpgradesAreKept(t *testing.T) {
	builds := []string{badRelease(t, "harmless"), Programs()}
	l := StartCluster(t)
	stop, verify := l.Visit(), visitByName(l, deployNotes(l, "notes", "", ""))

	for i := range 10 {
		wantAll(t, l.Waypoint("machine", "upgrade", "-from="+builds[i%2], approve), "c: runs")
	}
	verify()
	wantNoFailure(t, stop())
}

// finalize ends the probation, and checks that this closes each way back.
func finalize(l *Lab) {
	l.t.Helper()
	t, previous := l.t, version.Build().GetPrevious()
	wantAll(t, l.Waypoint("operator", "upgrade", "check"), "is on probation")
	wantAll(t, refused(t, l, "machine", "upgrade", "-from="+Released(t, previous), approve), "is older than", "-undo")

	l.Waypoint("operator", "upgrade", "finalize", approve)
	wantAll(t, refused(t, l, "machine", "upgrade", "-undo", approve), "until their upgrade is finalized", "Nothing was changed")
	for _, m := range l.Machines {
		harness.Prints(t, m.Command("/var/lib/waypoint-previous/restore"), 1, "is final")
	}
	wantRelease(l, version.Release)
}

// wantRelease checks that all machines run a release, and have no guard left.
func wantRelease(l *Lab, release string) {
	l.t.Helper()
	servers := fmt.Sprintf(`(?s)(alive +voter +%s.*){%d}`, release, len(l.Machines))
	must.NoError(l.t, l.wantOutput(servers, "operator", "members"))

	for _, m := range l.Machines {
		harness.Prints(l.t, m.Command("waypoint version -client"), 0, release)
		l.Until(2*time.Minute, func() error {
			_, err := m.Try(`for unit in server runner machine; do systemctl is-active waypoint-$unit || exit; done
				! systemctl is-enabled waypoint-upgrade`)
			return err
		})
	}
}

// wantNoFailure is stricter than WantUnnoticed, which lets writes fail.
func wantNoFailure(t *testing.T, c Count) {
	t.Helper()
	if c.Lost > 0 || c.FailedReads > 0 || c.FailedWrites > 0 {
		t.Errorf("requests have failed: %s", c)
	}
}

// dailyWork deploys and restores a site that has no visitors, since a restore discards writes.
type dailyWork struct {
	lab   *Lab
	site  *site
	count int // of the deployments
	// These are the IDs of the last ones.
	deployment, backup string
}

func newDailyWork(l *Lab) *dailyWork {
	w := &dailyWork{lab: l, site: deployNotes(l, "diary", "", "")}
	w.writeAndBackUp()
	return w
}

// do checks that the last deployment serves, restores the last backup, deploys, and makes the next backup.
func (w *dailyWork) do() {
	l := w.lab
	l.t.Helper()
	if got := w.serving(); got != w.deployment {
		l.t.Errorf("the site serves deployment %s, want %s", got, w.deployment)
	}

	l.Until(recovery, func() error { return w.site.app.Write(l.t.Context(), newClient(l.Dial), "unsaved") })
	l.Waypoint("restore", "-project=diary", approve, w.backup)
	w.site.wantAll(l)
	if list, err := l.Get(urlOf("diary") + "?list"); err != nil || strings.Contains(list, "unsaved") {
		l.t.Errorf("the restored site has a later write, or fails with %v", err)
	}

	w.count++
	config := fmt.Sprintf("config {\nenv = { COUNT = \"%d\" }\n}", w.count)
	upIn(l, "diary", map[string]string{"waypoint.hcl": fmt.Sprintf(notesProject, "diary", "", config)})
	w.writeAndBackUp()
}

func (w *dailyWork) writeAndBackUp() {
	w.lab.t.Helper()
	must.NoError(w.lab.t, w.site.write(w.lab.t.Context(), newClient(w.lab.Dial)))
	w.deployment, w.backup = w.serving(), backUpNow(w.lab, "diary")
}

// serving returns the ID of the site's released deployment.
func (w *dailyWork) serving() string {
	w.lab.t.Helper()
	var status deploymentpb.StatusResponse
	must.NoError(w.lab.t, askJSON(w.lab, &status, "status", "-project=diary"))
	return status.GetApps()[0].GetReleased().GetId()
}

// repeat calls fn with pauses until the function that it returns is called, or the test ends.
func repeat(t *testing.T, pause time.Duration, fn func()) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for task.Sleep(ctx, pause) == nil {
			fn()
		}
	})

	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// visitByName writes to a site as a visitor who asks DNS. The function that it returns wants every write to be there.
func visitByName(l *Lab, s *site) (verify func()) {
	client := newClient(l.Dial)
	stop := repeat(l.t, s.pause, func() {
		_ = s.write(l.t.Context(), client) // The ledger notes the failure.
	})

	return func() {
		l.t.Helper()
		stop()
		s.wantAll(l)
		if len(s.failures) > 0 {
			l.t.Errorf("writes to %s have failed:\n%s", s.project, strings.Join(s.failures, "\n"))
		}
	}
}

// countInRedis increments a counter in the guestbook's Redis. The function that it returns wants it never to have gone back.
func countInRedis(l *Lab) (verify func()) {
	var confirmed []int
	increment := func() (int, error) {
		printed, err := Output(l.Laptop("waypoint", "database", "connect", "cache", "--", "-e", "incr", "count"))
		if err != nil {
			return 0, err
		}
		return strconv.Atoi(printed)
	}
	stop := repeat(l.t, 2*time.Second, func() {
		// This is an admin's console and not a visitor, so it may fail while its server restarts.
		if n, err := increment(); err == nil {
			confirmed = append(confirmed, n)
		}
	})

	return func() {
		l.t.Helper()
		stop()
		last, err := increment()
		must.NoError(l.t, err)
		confirmed = append(confirmed, last)
		l.t.Logf("Redis has confirmed %d increments, and counts %d", len(confirmed), last)

		for i := 1; i < len(confirmed); i++ {
			if confirmed[i] <= confirmed[i-1] {
				l.t.Errorf("Redis has lost writes: it counts %d after %d", confirmed[i], confirmed[i-1])
			}
		}
		if len(confirmed) < 10 {
			l.t.Errorf("Redis has confirmed only %d increments, want some in each state", len(confirmed))
		}
	}
}
