//go:build hosts

package hosts

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/copiespb"
	"waypoint/test/harness"
	"waypoint/test/must"
)

func TestAClusterGrowsFromOneMachine(t *testing.T) {
	l := startNetwork(t)
	l.Add(Ready, "a")
	l.Waypoint("machine", "init", "root@a", "-domain="+Domain)
	blog := deployWordPress(l)
	stop := blog.Start(t.Context(), blog.pause, Addr("a"), Addr("b"), Addr("c"))
	t.Cleanup(stop)
	awaitWrites(l, blog)

	t.Log("the second machine is added, and lost while it writes")
	l.Add(Ready, "b")
	wantAll(t, l.Waypoint("machine", "add", "root@b"), "only the first one votes")
	moveWithinPair(l, blog.project, "b")
	awaitWrites(l, blog)
	l.PowerOff("b")
	t.Logf("writes go on after %s", awaitWrites(l, blog).Round(time.Second))
	blog.wantAll(l)
	l.PowerOn("b")
	awaitVolumes(l, blog.project, isOnBoth)

	t.Log("the third machine is added, and the first is lost while it writes")
	l.Add(Ready, "c")
	l.Waypoint("machine", "add", "ubuntu@c")
	moveTo(l, blog.project, "a")
	l.Until(recovery, func() error { return l.wantOutput(`Any one machine can fail safely`, "machine", "check") })
	l.PowerOff("a")
	t.Logf("writes go on after %s", awaitWrites(l, blog).Round(time.Second))
	stop()
	blog.wantAll(l)
}

func TestTheFirstOfTwoMachinesRebootsAndIsLost(t *testing.T) {
	l := startNetwork(t)
	l.Add(Ready, "a", "b")
	l.Waypoint("machine", "init", "root@a", "root@b", "-domain="+Domain)
	app := deployNotes(l, "notes", "", "")
	moveWithinPair(l, app.project, "a")
	harness.Prints(t, l.Laptop("waypoint", "machine", "check"), 1, "the only server that votes")
	verify := visitAll(l, app)

	l.Waypoint("machine", "reboot", "a")
	if first := awaitPair(l); first != "a" {
		t.Fatalf("%s has kept the vote", first)
	}
	verify()
	t.Logf("the longest pause was %s", app.longestPause())

	t.Log("the first is lost while it writes")
	moveWithinPair(l, app.project, "a")
	verify = visitAll(l, app)
	l.PowerOff("a")
	l.Until(2*time.Minute, func() error { return l.wantOutput(`dead|suspect`, "operator", "members", "-stale") })
	l.Waypoint("machine", "recover", "root@b", approve, "-accept-loss")
	verify()
}

// One site has its database and the writer of its volume on the lost machine. The other writes on the remaining one.
func TestOneCommandBringsTheSitesOfAPairBack(t *testing.T) {
	l, _, _ := startJournaled(t, "a", "b")
	if first := awaitPair(l); first != "a" {
		t.Fatalf("%s has the vote", first)
	}
	const database = "database \"db\" {\n  use \"postgres\" { version = \"15\" }\n}\n"
	sql := func(project, statement string) string {
		return strings.TrimSpace(l.Waypoint("database", "connect", "-project="+project, "db", "--", "-qAt", "-c", statement))
	}
	var sites []*site
	for _, machine := range []string{"a", "b"} {
		project := "on-" + machine
		files := filesOf(l, "testdata/notes")
		files["waypoint.hcl"] = fmt.Sprintf(notesProject, project, "", "")
		if machine == "a" {
			files["waypoint.hcl"] += database
		}
		upIn(l, project, files)
		moveWithinPair(l, project, machine)
		sites = append(sites, notesAt(l, project, urlOf(project)))
	}
	must.NoError(t, l.wantOutput(`db-1 +a `, "database", "status", "-project=on-a", "db"))
	sql("on-a", "CREATE TABLE kept AS SELECT 'yes'")
	verify := visitAll(l, sites...)
	awaitJournals(l, sites...)
	l.PowerOff("a")
	l.Until(2*time.Minute, func() error { return l.wantOutput(`dead|suspect`, "operator", "members", "-stale") })

	const again = "waypoint machine recover -auto-approve -accept-loss root@b"
	printed := harness.Prints(t, l.Laptop("waypoint", "machine", "recover", "root@b", approve), 3, again)
	if advice := regexp.MustCompile(`(?m)^ +waypoint .*`).FindAllString(printed, -1); len(advice) != 1 {
		t.Errorf("the advice is %q", advice)
	}
	awaitWrites(l, sites[1]) // It has lost nothing, so it waits for no answer.
	l.show(l.Laptop(strings.Fields(again)...))
	verify()
	if got := sql("on-a", "TABLE kept"); got != "yes" {
		t.Errorf("the database has %q", got)
	}
	harness.Prints(t, l.Laptop(strings.Fields(again)...), 1, "nothing to recover")
	awaitJournals(l, sites...)
}

// isOnBoth is isWhole for two machines.
func isOnBoth(v *copiespb.Volume) bool {
	return v.GetPhase() == copiespb.Volume_PHASE_ACTIVE && len(v.GetConfirmers()) == 1 && len(v.GetDeposed()) == 0
}

// moveWithinPair is moveTo for two machines. It returns the first volume.
func moveWithinPair(l *Lab, project, machine string) *copiespb.Volume {
	l.t.Helper()
	rows, err := volumesOf(l, project)
	must.NoError(l.t, err)
	for i := range rows {
		awaitVolumes(l, project, isOnBoth)
		rows, err = volumesOf(l, project) // Volumes of one app move together.
		must.NoError(l.t, err)
		if rows[i].GetWriter() != machine {
			l.Waypoint("volume", "move", "-project="+project, "-to="+machine, approve, rows[i].GetName())
		}
	}
	return awaitVolumes(l, project, func(v *copiespb.Volume) bool { return isOnBoth(v) && v.GetWriter() == machine })
}

// awaitPair waits until one of two machines has the only vote and is the only manager, and returns its name.
func awaitPair(l *Lab) (first string) {
	l.t.Helper()
	l.Until(time.Minute, func() error {
		var reply clusterpb.MembersResponse
		if err := askJSON(l, &reply, "operator", "members"); err != nil {
			return err
		}
		first = clusterpb.OnlyVoter(reply.GetMembers()).GetNode().GetName()
		if first == "" {
			return fmt.Errorf("the members are %v", &reply)
		}
		managers, err := l.Machine(first).Try(`docker node ls --filter role=manager --format '{{.Hostname}}'`)
		if err == nil && managers != first {
			err = fmt.Errorf("%s votes, but the managers are %q", first, managers)
		}
		return err
	})
	return first
}
