package checkpointpb

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	timestamppb "google.golang.org/protobuf/types/known/timestamppb"
)

// Trouble says why users cannot rely on the backups of the workspace, or returns "".
func (x *WorkspaceStatus) Trouble() string {
	if x.GetProblem() == "" && x.GetCovered() && x.GetRestorableTo() == nil {
		return "it has no complete backup yet"
	}
	return x.GetProblem()
}

// NewestData returns the time of the oldest part that the bucket would bring back, with the journal. It may be nil.
func (x *WorkspaceStatus) NewestData() *timestamppb.Timestamp {
	if len(x.GetWithoutJournal()) > 0 {
		return x.GetRestorableTo()
	}
	return cmp.Or(x.GetJournalTo(), x.GetRestorableTo())
}

// Notes returns sentences about the limits of the workspace's backups.
func (x *WorkspaceStatus) Notes() (notes []string) {
	if len(x.GetLeftOut()) > 0 {
		notes = append(notes, "Left out: "+strings.Join(x.GetLeftOut(), "; ")+".")
	}
	if len(x.GetInexact()) > 0 {
		notes = append(notes, "Not of one instant: "+strings.Join(x.GetInexact(), "; ")+".")
	}
	if failure := x.GetStatus().UnresolvedFailure(); failure != nil && !strings.Contains(x.GetProblem(), failure.GetError()) {
		notes = append(notes, "The last backup has failed: "+strings.Join(strings.Fields(failure.GetError()), " ")+".")
	}
	if note := x.GetJournalNote(); note != "" && !strings.Contains(x.GetProblem(), note) {
		notes = append(notes, "The journal does not reach up to now: "+note+".")
	}
	if parts := x.GetWithoutJournal(); len(parts) > 0 && x.GetJournalTo() != nil {
		const layout = time.DateTime + " MST"
		notes = append(notes, fmt.Sprintf("The journal does not follow %s, which would go back to %s. All other parts reach up to %s.",
			strings.Join(parts, ", "), x.GetRestorableTo().AsTime().Format(layout), x.GetJournalTo().AsTime().Format(layout)))
	}
	if x.GetTestOff() {
		notes = append(notes, "The weekly test is off.")
	} else if every := x.GetStatus().GetTestEvery(); every != nil {
		notes = append(notes, fmt.Sprintf("It is tested every %g days.", every.AsDuration().Hours()/24))
	}
	if x.GetTestedOnClones() {
		notes = append(notes, "The last test ran on clones of the volumes, and read only a share of their files from the bucket, "+
			"because the machines lack the room for a second copy.")
	}
	if x.GetTestObstacle() != "" {
		notes = append(notes, "No test can begin: "+x.GetTestObstacle()+".")
	}
	return notes
}
