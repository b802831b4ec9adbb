package copiespb

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Lag returns the writer's last report that the copy on a machine lacks changes, or nil.
func (v *Volume) Lag(machine string) *Lag {
	lags := v.Holder(v.GetWriter()).GetHolding().GetLags()
	at := slices.IndexFunc(lags, func(l *Lag) bool { return l.GetMachine() == machine })
	if at < 0 {
		return nil
	}
	return lags[at]
}

// Bytes returns the size of the volume's files, as its writer has last reported it.
func (v *Volume) Bytes() uint64 { return v.Holder(v.GetWriter()).GetHolding().GetBytes() }

// Shortage returns the writer's last report that the volume is full or soon will be, or nil.
func (v *Volume) Shortage() *Shortage { return v.Holder(v.GetWriter()).GetHolding().GetShortage() }

// IsFull reports whether the volume's apps are kept from writing.
func (s *Shortage) IsFull() bool { return s.GetStage() != Shortage_STAGE_UNSPECIFIED }

// DescribeSize says how large the volume is: "2 GiB", or "5 GiB of 5 GiB (full)". The function bytes formats sizes.
func (v *Volume) DescribeSize(bytes func(uint64) string) string {
	text := bytes(v.Bytes())
	if size := v.GetOptions().GetSizeBytes(); size != 0 {
		text += " of " + bytes(size)
	}
	if v.Shortage().IsFull() {
		text += " (full)"
	}
	return text
}

// RemoveCommand returns the command that deletes the volume. It gives the ID, because the name may stand for another
// volume, such as the plain one from which this one is filled.
func (v *Volume) RemoveCommand() string {
	return fmt.Sprintf("waypoint volume remove -project=%s %s", v.GetProject(), v.GetId())
}

// DescribeFill says what holds for a volume that is being filled, and what a user can do. The text lacks its subject.
func (v *Volume) DescribeFill() string {
	return fmt.Sprintf("has only a part of its files: wait for the deployment, restore or import that fills it, "+
		"or repeat that. To give the volume up, run %q", v.RemoveCommand())
}

// DescribeWriter says which machine writes, and what keeps its apps from running: "a", or "a (moving to b)".
func (v *Volume) DescribeWriter() string {
	restoring := v.GetHandover().GetReason() == Handover_REASON_RESTORE
	switch {
	case v.GetPhase() == Volume_PHASE_ACTIVE && v.Damage(v.GetWriter()) != nil:
		return v.GetWriter() + " (damaged)"
	case v.GetPhase() == Volume_PHASE_ACTIVE:
		return v.GetWriter()
	case restoring:
		return v.GetWriter() + " (restoring)"
	case v.GetPhase() != Volume_PHASE_HANDOVER:
		return v.GetWriter() + " (starting)"
	case v.GetHandover().GetTo() == "":
		return v.GetWriter() + " (moving)"
	}
	return fmt.Sprintf("%s (moving to %s)", v.GetWriter(), v.GetHandover().GetTo())
}

// DescribeCopies lists the machines with a copy, and how far behind they are: "b, c (2m behind)". It returns "" if
// there are no copies. The function span formats durations.
func (v *Volume) DescribeCopies(now time.Time, span func(time.Duration) string) string {
	var copies []string
	for _, holder := range v.GetHolders() {
		machine := holder.GetMachine()
		lag := v.Lag(machine)
		switch {
		case machine == v.GetWriter():
			continue
		case holder.GetLeaving():
			machine += " (leaving)"
		case v.Damage(machine) != nil:
			machine += " (damaged)"
		case lag.GetFirstCopy() != nil && v.Bytes() > 0:
			machine += fmt.Sprintf(" (first copy, %d%%)", min(100*lag.GetFirstCopy().GetBytes()/v.Bytes(), 99))
		case lag != nil:
			machine += " (" + span(max(now.Sub(lag.GetSince().AsTime()), time.Second)) + " behind)"
		case !slices.Contains(v.GetConfirmers(), machine):
			machine += " (behind)"
		}
		copies = append(copies, machine)
	}
	return strings.Join(copies, ", ")
}
