package rehearsal

import (
	"sync"
	"time"

	"waypoint/api/jobpb"
	"waypoint/runner/probe"
)

// CompareStage is the name of the stage that waits until the new versions answer.
const CompareStage = "compare"

// Trial is what a rehearsal and the step in its fork tell each other.
type Trial struct {
	// Sample has the paths of the source, whose logs the step may not read.
	Sample *probe.Sample

	// The step sets the remaining fields.

	// StartTime is how long the new versions have run until they have answered as before.
	StartTime time.Duration
	// NewErrors has lines that look like errors, and that only the new versions have logged.
	NewErrors []string
}

// Trials has those of one runner. The cluster gives a step to the runner of its rehearsal, so they need not travel. The
// zero value is ready for use.
type Trials struct{ byFork sync.Map }

// Of returns the trial of a step. It has no paths if a command line drives the rehearsal.
func (t *Trials) Of(step *jobpb.Spec) Trial {
	if trial, isKnown := t.byFork.Load(forkOf(step)); isKnown {
		return *trial.(*Trial)
	}
	return Trial{Sample: &probe.Sample{}}
}

// Finish hands the findings of a step to its rehearsal, if that still waits.
func (t *Trials) Finish(step *jobpb.Spec, found Trial) {
	if old, isKnown := t.byFork.Load(forkOf(step)); isKnown {
		t.byFork.CompareAndSwap(forkOf(step), old, &found)
	}
}

// begin offers a sample to a step, until end is called.
func (t *Trials) begin(step *jobpb.Spec, sample *probe.Sample) (end func()) {
	t.byFork.Store(forkOf(step), &Trial{Sample: sample})
	return func() { t.byFork.Delete(forkOf(step)) }
}

func forkOf(step *jobpb.Spec) string { return step.GetProject() + "/" + step.GetWorkspace() }
