//go:build hosts && amd64

package hosts

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/test/must"
)

const (
	day  = 24 * time.Hour
	year = 365 * day
	// halfMonth is the step in which a year passes. A workspace keeps its last 24 hours that have a backup, so longer steps
	// would not fill its history in the first year.
	halfMonth = year / 24
	// maxGrowth is how much larger anything may be after the second year than after the first.
	maxGrowth = 1.2
)

// TestYears gives its cluster no command that changes anything, apart from deployments and the restore at the end.
//
// It moves the clocks of the lab's processes in steps of 15 days, so hourly work runs only once in each step. Its servers
// therefore keep far fewer jobs, sessions and old deployments than usual, and clean up every few seconds. Patching is off,
// and the times of files stay real.
func TestYears(t *testing.T) {
	c := startAgingCluster(t)
	var firstYear, secondYear map[string]int64
	runSteps(c.lab, []namedStep{
		{"the setup", c.setUp},
		{"the first year", func(l *Lab) { firstYear = c.runForAYear(l) }},
		{"the second year", func(l *Lab) { secondYear = c.runForAYear(l) }},
		{"one machine is off for 4 days", func(l *Lab) { c.switchOneOff(l, "a", 4*day) }},
		{"one machine is off for 120 days", func(l *Lab) { c.switchOneOff(l, "b", 120*day) }},
		{"all machines are off for 120 days", c.switchAllOff},
		{"all machines boot a year ahead", func(l *Lab) { c.bootWithWrongClocks(l, year, "clock-unconfirmed") }},
		{"all machines boot a year behind", func(l *Lab) { c.bootWithWrongClocks(l, -year, "clock-differs") }},
		{"a bucket is restored after a year", c.restoreAfterAYear},
		{"nothing has grown in the second year", func(l *Lab) { wantNoGrowth(l, firstYear, secondYear) }},
	})
}

// runForAYear deploys the app with the volume every second month, and the one with the database once. It returns the sizes.
func (c *agingCluster) runForAYear(l *Lab) map[string]int64 {
	certificates := len(c.certificates)
	for month := range 12 {
		c.pass(l, halfMonth)
		c.pass(l, halfMonth)
		if month == 0 {
			c.deployGuestbook(l)
		}
		if month%2 == 0 {
			c.deployNotes(l)
			c.visit(l)
		}
	}
	c.visit(l)
	c.awaitWell(l)
	// Each of the two sites needs a certificate every 60 days.
	if issued := len(c.certificates) - certificates; issued < 4 || issued > 16 {
		l.t.Errorf("visitors have seen %d new certificates in a year", issued)
	}
	c.pass(l, time.Hour) // The state forgets the requests of the last minutes.
	return c.sizes(l)
}

func wantNoGrowth(l *Lab, first, second map[string]int64) {
	for _, name := range slices.Sorted(maps.Keys(first)) {
		growth := float64(second[name]) / float64(first[name])
		l.t.Logf("%s: %d KiB after the first year, %d KiB after the second: %.2fx", name, first[name]>>10, second[name]>>10, growth)
		if growth > maxGrowth {
			l.t.Errorf("%s: the size may grow to %.1fx", name, maxGrowth)
		}
	}
}

// switchOneOff lets the time pass in steps, so that the other machines do all that they would do meanwhile.
func (c *agingCluster) switchOneOff(l *Lab, name string, duration time.Duration) {
	l.PowerOff(name)
	c.visit(l)
	const steps = 2
	for range steps {
		c.pass(l, duration/steps)
	}
	c.deployNotes(l)
	c.visit(l)
	l.PowerOn(name)
	c.awaitWhole(l, "a", "b", "c")
}

func (c *agingCluster) switchAllOff(l *Lab) {
	before := c.hoursWithBackups(l)
	l.PowerOff("a", "b", "c")
	c.clocks.Pass(l.t, 120*day)
	l.PowerOn("a", "b", "c")
	c.awaitWhole(l, "a", "b", "c")
	c.wantHistory(l, before)
	c.deployNotes(l)
}

// bootWithWrongClocks lets NTP correct the clocks once the status has named their problem, and visitors were served.
func (c *agingCluster) bootWithWrongClocks(l *Lab, ahead time.Duration, problem string) {
	before := c.hoursWithBackups(l)
	l.PowerOff("a", "b", "c")
	c.clocks.SetAhead(l.t, ahead, "a", "b", "c")
	l.PowerOn("a", "b", "c")
	l.Until(recovery, func() error { return wantProblem(l, problem) })
	c.visit(l)

	c.clocks.SetAhead(l.t, 0, "a", "b", "c")
	for _, m := range l.Machines {
		m.Run("install -D /dev/null /run/systemd/timesync/synchronized")
	}
	c.pass(l, 2*time.Hour)
	c.awaitWhole(l, "a", "b", "c")
	c.wantHistory(l, before)
	c.deployNotes(l)
}

// wantHistory fails the test if more of the earlier backups have expired than new ones have displaced.
func (c *agingCluster) wantHistory(l *Lab, before []string) {
	after := c.hoursWithBackups(l)
	if len(after) < len(before) {
		l.t.Errorf("%d of %d hours with a backup are left; these are gone: %v", len(after), len(before), without(before, after))
	}
}

func (c *agingCluster) restoreAfterAYear(l *Lab) {
	c.pass(l, day)
	c.pass(l, day) // The bucket's manifest may name a backup only some minutes later.
	loseMachines(l)
	c.clocks.Pass(l.t, year)
	l.Machines = nil
	addWithoutImages(l, "d", "e", "f")
	c.world.trustACME(l.Machines...)
	l.Waypoint("machine", "init", "root@d", "root@e", "root@f", "-restore="+c.recoveryFile)

	c.awaitWhole(l, "d", "e", "f")
	c.pass(l, 30*day)
	c.visit(l)
	c.awaitWell(l)
}

// sizeOfBucket also logs the large folders, which show what has grown.
func (c *agingCluster) sizeOfBucket(l *Lab) (total int64) {
	const depth = 4 // the bucket's path, the cluster, the kind of data, and mostly the project
	byFolder := c.store.Bytes(l.t, depth)
	for _, folder := range slices.Sorted(maps.Keys(byFolder)) {
		total += byFolder[folder]
		if byFolder[folder] >= 1<<20 {
			l.t.Logf("%s has %d KiB", folder, byFolder[folder]>>10)
		}
	}
	return total
}

// sizes returns the bytes of the cluster's state, of the bucket, and of what Waypoint and Docker keep on each machine.
func (c *agingCluster) sizes(l *Lab) map[string]int64 {
	// The file of a store has room in reserve, so what counts is the usage of its file system.
	const ofMachine = `store=/var/lib/waypoint-volumes/store
		du --summarize --block-size=1 --one-file-system /var/lib/docker
		du --summarize --block-size=1 --exclude=$store --exclude=$store.img /var/lib/waypoint*
		df --block-size=1 --output=used,target $store | tail -1`
	sizes := map[string]int64{"the bucket": c.sizeOfBucket(l)}
	add := func(name, lines string) {
		l.t.Logf("%s:\n%s", name, lines)
		for line := range strings.Lines(lines) {
			var bytes int64
			_, err := fmt.Sscan(line, &bytes)
			must.NoError(l.t, err)
			sizes[name] += bytes
		}
	}
	l.t.Logf("the bucket has %d KiB, with backups of %d hours", sizes["the bucket"]>>10, len(c.hoursWithBackups(l)))
	for _, m := range l.Machines {
		printed, _ := m.Try(ofMachine) // du fails if a file vanishes, but prints the sum all the same.
		add("the disk of "+m.Name, printed)
	}
	state, err := Output(l.Laptop("sh", "-c", "cd; rm -f state; waypoint operator snapshot save state >&2 && wc --bytes state"))
	must.NoError(l.t, err)
	add("the state", state)
	return sizes
}
