package sim

import (
	"cmp"
	"flag"
	"maps"
	"runtime/debug"
	"slices"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
)

var (
	firstSeed    = flag.Uint64("seed", 0, "the first seed of TestSeeds, in the place of the fixed ones")
	seedCount    = flag.Uint64("seeds", 1, "how many seeds to run from -seed on")
	machineCount = flag.Int("machines", 0, "how many machines each run has; by default five for each third seed, and else three")
	trace        = flag.Bool("trace", false, "print the trace of each run")
)

const (
	fixedSeeds    = 40
	maxFixedSeeds = 500
	// The twin triples the time of a run, so it checks one in so many seeds.
	twinEveryFixed = 4
	twinEveryLong  = 100
	// maxFailures ends a test whose seeds keep failing.
	maxFailures = 50
)

// run simulates one seed with a fake clock.
func run(t *testing.T, seed uint64, o options) (r result) {
	synctest.Test(t, func(t *testing.T) {
		cryptotest.SetGlobalRandom(t, seed)
		r = simulate(t.Context(), seed, o)
	})
	return r
}

// machinesOf returns the size of a seed's cluster.
func machinesOf(seed uint64) int {
	if seed%3 == 0 {
		return 5
	}
	return 3
}

// runSeeds reports the seeds that violate something, and the trace of the first. It returns what the runs have reached.
// With 0 machines, each seed has its own number.
func runSeeds(t *testing.T, machines int, first, count, twinEvery uint64) map[string]int {
	defer debug.SetGCPercent(debug.SetGCPercent(1000)) // A run keeps little, and makes much garbage.
	reached := map[string]int{}
	failures := 0
	for seed := first; seed < first+count && failures < maxFailures; seed++ {
		o := options{machines: cmp.Or(machines, machinesOf(seed)), hasTwin: seed%twinEvery == 0, isTraced: *trace}
		r := run(t, seed, o)
		for what, times := range r.reached {
			reached[what] += times
		}
		if r.violation != "" && failures == 0 && !o.isTraced {
			o.isTraced = true
			r.trace = run(t, seed, o).trace
		}
		if o.isTraced {
			t.Logf("the trace of seed %d:\n%s", seed, formatTrace(r.trace))
		}
		if r.violation != "" {
			failures++
			t.Errorf("%s\nrepeat this with: go test ./test/sim -run=TestSeeds -machines=%d -seed=%d",
				formatTrace([]string{r.violation}), o.machines, seed)
		}
	}
	return reached
}

func TestSeeds(t *testing.T) {
	switch {
	case *firstSeed != 0 && *seedCount == 1:
		runSeeds(t, *machineCount, *firstSeed, 1, 1)
	case *firstSeed != 0:
		checkReached(t, runSeeds(t, *machineCount, *firstSeed, *seedCount, twinEveryLong))
	default:
		checkReached(t, runFixedSeeds(t))
	}
}

// runFixedSeeds adds the next seeds while something rare has not happened, because any change of the product gives the
// seeds other courses.
func runFixedSeeds(t *testing.T) map[string]int {
	const batch = 10
	reached := runSeeds(t, *machineCount, 1, fixedSeeds, twinEveryFixed)
	isMissing := func(what string) bool { return reached[what] == 0 }
	for last := uint64(fixedSeeds); last < maxFixedSeeds && !t.Failed() && slices.ContainsFunc(goals(), isMissing); last += batch {
		for what, times := range runSeeds(t, *machineCount, last+1, batch, twinEveryLong) {
			reached[what] += times
		}
	}
	return reached
}

// goals lists what must happen in some run.
func goals() []string {
	wanted := []string{
		"a visitor's write", "a late command", "an atomic update", "the revert of an update", "the test of a backup",
		"the trial of an import", "the end of an interrupted restore", "the end of an interrupted import",
		"a scheduled backup on the machines", "a requested backup on the machines", "the copy of a backup to the bucket",
		"the restore of a site from the machines", "the restore of a volume from the machines",
		"the restore of a database from the machines", "the restore of a database from its archive",
		"the restore of a site from the bucket", "the restore of a volume from the bucket", "a restore with force",
		"the return of a deleted part", "the backup before a restore in steps", "a job after another one",
		"the end of a database with its backup", "the return of a failed deployment's files",
		"a restore to a point of the journal", "a plan for a time after a restore", "a plan for a site that is gone",
		"a restore to a version that no backup has", "a check of the age in the status", "the undo of a restore",
		"a restore from the snapshot of a backup", "the installation of a clone", "the undo of an unfinished restore",
		"the backup to the bucket within a restore", "an automatic drain", "an automatic drain during an update",
		"an automatic drain during a restore", "an impairment during an admin's drain", "the last backup of a workspace",
	}
	if *machineCount == 0 || *machineCount >= 5 {
		wanted = append(wanted, "two power cuts", "a partition", "a rebuilt copy", "two drains at once", "a failover without two machines")
	}
	for _, c := range userCommands() {
		wanted = append(wanted, "waypoint "+c.name)
	}
	for _, operation := range slices.Sorted(maps.Keys(jobModels())) {
		wanted = append(wanted, operation.String())
	}
	for _, f := range allFaults() {
		wanted = append(wanted, f.name)
	}
	return wanted
}

// checkReached keeps the simulation from going hollow.
func checkReached(t *testing.T, reached map[string]int) {
	for _, what := range goals() {
		t.Logf("%7d times %s", reached[what], what)
		if reached[what] == 0 {
			t.Errorf("no run has reached %s", what)
		}
	}
}

func TestASeedRepeatsItsRun(t *testing.T) {
	for seed := range uint64(3) {
		first := run(t, seed, options{machines: machinesOf(seed), isTraced: true})
		second := run(t, seed, options{machines: machinesOf(seed), isTraced: true})
		for i, line := range first.trace {
			if i >= len(second.trace) || line != second.trace[i] {
				t.Fatalf("the second run of seed %d differs in the last of these lines:\n%s", seed, formatTrace(first.trace[:i+1]))
			}
		}
	}
}
