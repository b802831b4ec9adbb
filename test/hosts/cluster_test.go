//go:build hosts

package hosts

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"waypoint/test/must"
)

func TestFromEmptyMachinesToARebootAndAPowerLoss(t *testing.T) {
	l := Start(t, Empty)

	began := time.Now()
	printed := l.Init()
	took, installing := time.Since(began), longestInstallation(t, l)
	t.Logf("machine init has taken %s, of which APT has taken %s", took.Round(time.Second), installing)
	if took-installing > 2*time.Minute {
		t.Error("machine init may take 2 minutes beside installing packages")
	}
	boots := map[string]string{}
	for _, m := range l.Machines {
		if !strings.Contains(printed, "\n"+m.Name+": ") {
			t.Errorf("machine init has shown no progress for machine %s", m.Name)
		}
		boots[m.Name] = m.BootID()
	}

	l.Deploy()
	t.Logf("the first site runs %s after the machines were empty", time.Since(began).Round(time.Second))
	l.Waypoint("machine", "check")

	stop := l.Visit()
	l.Waypoint("machine", "reboot", "-all")
	awaitSpread(l)
	stop().WantUnnoticed(t)
	for _, m := range l.Machines {
		if m.BootID() == boots[m.Name] {
			t.Errorf("machine %s has not rebooted", m.Name)
		}
	}
	l.Waypoint("machine", "check")

	t.Log("A power loss of all machines needs no human.")
	powerLossOfAll(t, l)
}

// longestInstallation returns how long APT has installed packages on the slowest machine.
func longestInstallation(t *testing.T, l *Lab) (longest time.Duration) {
	const script = `at() { date +%s --date="$(sed -n "s/^$1-Date: //p" /var/log/apt/history.log | tail -1)"; }
		echo $(($(at End) - $(at Start)))`
	for _, m := range l.Machines {
		seconds, err := strconv.Atoi(m.Run(script))
		must.NoError(t, err)
		longest = max(longest, time.Duration(seconds)*time.Second)
	}
	return longest
}

// powerLossOfAll cuts the power of all machines under load, after which the cluster must come back by itself.
func powerLossOfAll(t *testing.T, l *Lab) {
	stop := l.Visit()

	l.PowerOff("a", "b", "c")
	l.PowerOn("a", "b", "c")

	stop().WantNoLoss(t)
	l.awaitMembers("db", "3 of 3 members")
	l.Until(5*time.Minute, func() error {
		_, err := Output(l.Laptop("waypoint", "machine", "check"))
		return err
	})
}
