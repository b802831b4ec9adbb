package updatepb

import (
	"testing"

	"pgregory.net/rapid"
)

// workspace is a model of what a runner does in each phase.
type workspace struct {
	phase                          Phase
	hasCheckpoint, isCommitted     bool
	dataIsChanged, releasesChanged bool
}

// take does the work that precedes a step, and takes the step if it is allowed.
func (w *workspace) take(t *rapid.T, step Step) {
	next, ok := Next(w.phase, step)
	if !ok {
		return
	}
	switch step {
	case Step_STEP_BEGIN:
		if w.phase != Phase_PHASE_UNSPECIFIED {
			t.Fatal("two updates overlap")
		}
		*w = workspace{}
	case Step_STEP_CHANGE:
		w.hasCheckpoint, w.dataIsChanged, w.releasesChanged = true, true, true
	case Step_STEP_COMMIT:
		w.isCommitted = true
	case Step_STEP_RESTART:
		w.dataIsChanged = false
	case Step_STEP_END:
		w.releasesChanged = false
	}
	w.phase = next
	isWhole := w.dataIsChanged == w.isCommitted && w.releasesChanged == w.isCommitted
	switch {
	case next == Phase_PHASE_UNSPECIFIED && !isWhole:
		t.Fatalf("visitors get half an update: %+v", w)
	case next == Phase_PHASE_RESTARTING && w.dataIsChanged:
		t.Fatal("the earlier versions start on changed data")
	case next == Phase_PHASE_REVERTING && (w.isCommitted || !w.hasCheckpoint):
		t.Fatalf("the data goes back: %+v", w)
	}
}

// Steps may be lost, late or repeated, as when a runner or the leader is lost.
func TestAnUpdateIsWholeOrNothingAndCanAlwaysEnd(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := &workspace{}
		for _, step := range rapid.SliceOfN(rapid.IntRange(0, len(Step_name)), 30, 100).Draw(t, "steps") {
			w.take(t, Step(step))

			lost := *w
			for _, step := range []Step{Step_STEP_FAIL, Step_STEP_CHANGE, Step_STEP_COMMIT, Step_STEP_RESTART, Step_STEP_END} {
				lost.take(t, step)
			}
			if lost.phase != Phase_PHASE_UNSPECIFIED || lost.isCommitted != w.isCommitted {
				t.Fatalf("a failure leads from %+v to %+v", w, lost)
			}
		}
	})
}
