//go:build linux

package hosts

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
)

// StartCluster starts a lab, makes a cluster of its three machines, and deploys the guestbook.
func StartCluster(t *testing.T) *Lab {
	t.Helper()
	l := Start(t, Ready)
	l.Init()
	l.Deploy()
	return l
}

// Init runs "waypoint machine init" for the machines a, b and c, with further flags, and returns what it prints.
func (l *Lab) Init(flags ...string) string {
	l.t.Helper()
	args := []string{"machine", "init", "root@a", "root@b", "ubuntu@c", "-domain=" + Domain}
	return l.Waypoint(append(args, flags...)...)
}

// Deploy runs "waypoint up" for the guestbook, with further flags. It sets URL to what that prints, and returns when
// the guestbook answers there.
func (l *Lab) Deploy(flags ...string) {
	l.t.Helper()
	printed := l.Waypoint(append([]string{"up"}, flags...)...)
	l.URL = regexp.MustCompile(`https?://web\.` + regexp.QuoteMeta(Domain) + `(:\d+)?/`).FindString(printed)
	if l.URL == "" {
		l.t.Fatalf("waypoint up has printed no URL below %s", Domain)
	}
	l.Until(time.Minute, func() error {
		_, err := l.Get(l.URL)
		return err
	})
}

// Get returns the page at a URL, as a visitor on the laptop gets it. Any status but 200 is an error.
func (l *Lab) Get(url string) (string, error) { return get(l.t.Context(), newClient(l.Dial), url) }

// Until repeats a check until it succeeds, and ends the test if that takes longer than the limit.
func (l *Lab) Until(limit time.Duration, check func() error) {
	l.t.Helper()
	must.NoError(l.t, harness.Until(l.t.Context(), limit, check))
}

// Released returns the folder with the programs of an earlier release, such as "0.3", and builds them if necessary.
func Released(t *testing.T, release string) string {
	t.Helper()
	programs, err := Output(exec.CommandContext(t.Context(), "../../scripts/build-released", release))
	must.NoError(t, err)
	return programs
}

// StartReleased starts a lab, sets up a cluster of release 0.2 on its three machines as the manual of that release
// says, and deploys the guestbook. The laptop is logged in, and then has the programs under test.
func StartReleased(t *testing.T) *Lab {
	t.Helper()
	released := Released(t, "0.2")
	byHand, err := filepath.Abs("by-hand")
	must.NoError(t, err)

	l := Start(t, Ready)
	l.Use(released)
	l.show(l.Laptop(byHand, released, "a", "b", "c"))
	l.Deploy("-remote")
	l.Use(Programs())
	return l
}
