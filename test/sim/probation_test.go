package sim

import (
	"runtime/debug"
	"testing"

	"waypoint/api/commandpb"
	"waypoint/test/released"
)

const (
	probationSeeds = 10
	// rowsEvery is how many entries pass between two checks of all rows.
	rowsEvery = 20
)

// The tasks of the leader are real here, and so is all that the state machine makes of volumes, databases and backups.
func TestTheLastReleaseReadsWhatAProbationWrites(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(1000))
	o := options{machines: 3, lastRelease: released.LastReader(t, "../..")}
	for seed := uint64(1); seed <= probationSeeds; seed++ {
		if r := run(t, seed, o); r.violation != "" {
			t.Errorf("seed %d: %s", seed, r.violation)
		}
	}
}

// checkReadable checks a command, and now and then the state, while the cluster is on probation.
func checkReadable(w *world, command *commandpb.Command) {
	if w.lastRelease == nil {
		return
	}
	if err := w.lastRelease.Check(command); err != nil {
		w.violate("%s: %v", describe{command}, err)
	}

	if w.index%rowsEvery != 0 {
		return
	}
	for row := range w.tx.Rows() {
		if err := w.lastRelease.Check(row); err != nil {
			w.violate("a row: %v", err)
		}
	}
}
