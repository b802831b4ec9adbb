//go:build hosts

package hosts

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/test/harness"
)

func TestCheckSaysWhatADrillAndAPowerLossShow(t *testing.T) {
	l := StartCluster(t)
	check := func(code int, says string) {
		t.Helper()
		harness.Prints(t, l.Laptop("waypoint", "machine", "check"), code, says)
	}

	// The third member of the database may still be copying its data.
	l.Until(2*time.Minute, func() error {
		_, err := Output(l.Laptop("waypoint", "machine", "check"))
		return err
	})
	list := l.Waypoint("machine", "list")
	for text, want := range map[string]int{
		" up ": 3, "leader,manager": 1, "server,manager": 2, " GiB": 6, "!": 0,
		"apps: guestbook/web (1)": 3, "databases: guestbook/db": 3, "(primary)": 1,
	} {
		if got := strings.Count(list, text); got != want {
			t.Errorf("the list has %q %d times, want %d", text, got, want)
		}
	}
	result := l.Waypoint("machine", "check")
	if !strings.Contains(result, "guestbook/db has no backup outside the cluster") || strings.Contains(result, "DNS") {
		t.Error("the check must note the missing backup, and nothing about DNS")
	}
	check(0, "pause  about 15s: database guestbook/db fails over")
	harness.Prints(t, l.Laptop("waypoint", "status"), 0, "Any one machine can fail safely.")

	drill := l.Waypoint("machine", "check", "-drill", "-auto-approve")
	if strings.Count(drill, l.URL) != 3 || !strings.Contains(drill, "\n0 of ") {
		t.Error("the drill has not asked the URL for each machine without a failure")
	}
	check(0, "Any one machine can fail safely.")

	l.Waypoint("scale", "web=1")
	l.Until(time.Minute, func() error {
		return l.wantOutput(`pause  about 45s: app guestbook/web has one replica`, "machine", "check")
	})
	l.Waypoint("scale", "web=3")

	l.PowerOff("c")
	l.Until(2*time.Minute, func() error { return checkFinds(l, "the servers lose their quorum (1 of 3 left)") })
	check(1, "something stops without a or b")
	harness.Prints(t, l.Laptop("waypoint", "machine", "list"), 0, "its server does not respond")
	harness.Prints(t, l.Laptop("waypoint", "machine", "drain", "a"), 1, "first bring back c")

	t.Log("The machine gets its share of the instances when it is back.")
	l.Until(4*time.Minute, func() error {
		machines, err := machinesNow(l)
		if names := machinesWith(machines, "web", ""); len(names) != 3 || slices.Contains(names, "c") {
			return errors.Join(err, fmt.Errorf("the guestbook is on %v", names))
		}
		return nil
	})
	stop := l.Visit()
	l.PowerOn("c")
	awaitSpread(l)
	stop().WantNoLoss(t)
}

// checkFinds returns an error unless the check fails with a text.
func checkFinds(l *Lab, text string) error {
	printed, err := l.Laptop("waypoint", "machine", "check").CombinedOutput()
	if err == nil || !strings.Contains(string(printed), text) {
		return errors.New("the check has printed: " + string(printed))
	}
	return nil
}
