package prepare

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"waypoint/api/copiespb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/internal/amount"
)

// CopiesOf returns the copies of a volume. It refuses a plain volume.
func CopiesOf(v *volumepb.Volume) (*copiespb.Volume, error) {
	if v.GetCopies() == nil {
		return nil, errs.New(errs.Conflict, `volume %s is a plain volume, which has no copies, and no backups on the machines: `+
			`add volume %[1]q { copies = 3 } to the project file, and run "waypoint up"`, v.GetVolume().GetName())
	}
	return v.GetCopies(), nil
}

// DescribeLoss says what the copies lack of the volumes that a machine writes to.
func DescribeLoss(volumes []*volumepb.Volume, writer string, now time.Time) string {
	var text strings.Builder
	for _, listed := range volumes {
		v := listed.GetCopies()
		if v.GetWriter() != writer {
			continue
		}
		for _, holder := range v.GetHolders() {
			if holder.GetMachine() != writer {
				lack := describeLack(v, holder, now)
				fmt.Fprintf(&text, "%s: the copy on %s %s.\n", v.GetName(), holder.GetMachine(), lack)
			}
		}
	}
	fmt.Fprintf(&text, "What the chosen copy lacks is lost, even if visitors saw it confirmed. "+
		"If %s returns, its files are kept aside for a week.\n", writer)
	return text.String()
}

func describeLack(v *copiespb.Volume, holder *copiespb.Holder, now time.Time) string {
	when := func(t time.Time) string {
		return fmt.Sprintf("%s (%s ago)", LocalTime(t, now), amount.Span(now.Sub(t)))
	}
	lag := v.Lag(holder.GetMachine())
	round := holder.GetHolding().GetRound()
	switch {
	case lag != nil:
		return "lacks the changes since " + when(lag.GetSince().AsTime())
	case slices.Contains(v.GetConfirmers(), holder.GetMachine()):
		return "was up to date, but may lack the last seconds"
	case round != nil:
		return "may lack the changes since " + when(round.Time())
	}
	return "is behind, and has not reported by how much"
}

// Restorable returns the snapshots to which a volume can go back, newest first.
func Restorable(v *copiespb.Volume) (list []*copiespb.Snapshot) {
	for _, s := range slices.Backward(v.GetSnapshots()) {
		if s.IsListed() {
			list = append(list, s)
		}
	}
	return list
}

// DescribeHandover says what happens to a volume that is not active.
func DescribeHandover(v *copiespb.Volume) string {
	handover := v.GetHandover()
	reason := handover.GetReason()
	switch {
	case v.GetPhase() == copiespb.Volume_PHASE_STARTING:
		return "starting its apps on " + v.GetWriter()
	case v.GetPhase() == copiespb.Volume_PHASE_OPENING:
		return "opening its files on " + v.GetWriter()
	case handover.GetRound() != nil:
		return "copying the last changes to " + handover.GetTo()
	case reason == copiespb.Handover_REASON_MOVE, reason == copiespb.Handover_REASON_RESTORE:
		return "stopping its apps on " + v.GetWriter()
	}
	return "asking the copies what they have"
}

// evictionNoteTime is how long a volume has a note about its last eviction.
const evictionNoteTime = 7 * 24 * time.Hour

// VolumeNotes returns a line for each fact about a volume with copies that has no column.
func VolumeNotes(v *volumepb.Volume, now time.Time) string {
	var notes []string
	if v.GetCopies().GetOptions().GetAsynchronous() {
		notes = append(notes, "Answers do not wait for its copies.")
	}
	for _, holder := range v.GetCopies().GetHolders() {
		for _, aside := range holder.GetHolding().GetAsides() {
			notes = append(notes, fmt.Sprintf("Files from before a takeover are kept on %s until %s, in %s",
				holder.GetMachine(), LocalTime(aside.GetKeptUntil().AsTime(), now), aside.GetPath()))
		}
	}
	if evictions := v.GetCopies().GetEvictions(); len(evictions) > 0 {
		last := evictions[len(evictions)-1]
		if at := last.GetEvictedAt().AsTime(); now.Sub(at) < evictionNoteTime {
			notes = append(notes, fmt.Sprintf("Old backups on the machines were deleted at %s, because the store on %s was filling up.",
				LocalTime(at, now), last.GetMachine()))
		}
	}
	if plain := v.GetVolume().GetPlainSource(); plain != "" {
		notes = append(notes, fmt.Sprintf(`Its plain volume stays on %s, until you run "docker volume rm %s" there.`,
			v.GetVolume().GetPlainHost(), plain))
	}
	return strings.Join(notes, "\n")
}
