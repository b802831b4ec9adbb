package history

import (
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/historypb"
	"waypoint/api/journalpb"
	"waypoint/fsm/state"
	"waypoint/internal/amount"
	"waypoint/internal/backup"
)

// pointPlanner lets a time stand for a point of the journal.
type pointPlanner struct{ *planner }

// orPoint returns the last point up to the time that the user has asked for, if that is newer than a backup. Otherwise it
// returns the backup, which may be nil. The volume is empty for the whole workspace.
func (p pointPlanner) orPoint(e *entry, volume string) *entry {
	isNamed := p.req.GetId() != "" || (e != nil && precedes(e, p.req.GetBefore()))
	if e == nil || isNamed || !p.until.After(e.time()) || !p.hasBase() {
		return e
	}
	found, err := p.search(volume, p.until)
	if err != nil {
		p.say("The journal may have later data, but it cannot be used now: %v.", err)
		if p.req.GetAs() == "" { // Even a restore that replaces nothing would let apps go on with older data.
			p.plan.Question = "Restore it?"
		}
		return e
	}
	if found.GetFault() != "" {
		p.say("The journal is broken, so the restore ends at the last good point: %s.", found.GetFault())
	} else if found.GetLimit() != "" {
		p.say("The journal has no later point up to %s, because %s.", p.timeText(p.until), found.GetLimit())
	}
	if !found.GetPoint().GetTakenAt().AsTime().After(e.time()) {
		return e
	}
	point := p.pointEntry(found.GetCheckpointId(), found.GetPoint())
	if volume == "" {
		point.exactAt = p.lastExact(found)
	}
	return point
}

// hasBase reports whether the journal goes on from any backup.
func (p pointPlanner) hasBase() bool {
	return slices.ContainsFunc(p.entries, func(e *entry) bool { return e.saved.GetJournal() != nil })
}

// pointEntry returns an entry for a point. The saved checkpoint with an ID has its releases.
func (p pointPlanner) pointEntry(id string, point *journalpb.Point) *entry {
	c := state.AtPoint(p.tx, p.tx.Checkpoint(id), point)
	e := &entry{Backup: &historypb.Backup{Id: id}, saved: c, whole: c, point: point}
	p.listParts(e)
	e.TakenAt = c.GetTakenAt()
	e.Apps = c.GetApps()
	e.InBucket = true
	e.Occasion = "journal"
	return e
}

// lastExact returns the time of the last state up to a point that is of one instant, or the zero time.
func (p pointPlanner) lastExact(found *journalpb.Found) time.Time {
	var last time.Time
	if found.GetExactAt() != nil {
		last = found.GetExactAt().AsTime()
	}
	for _, e := range p.entries {
		isBetween := e.time().After(last) && !e.time().After(found.GetPoint().GetTakenAt().AsTime())
		if isBetween && e.whole != nil && len(e.whole.GetInexact()) == 0 {
			return e.time()
		}
	}
	return last
}

// resumedPoint returns the entry with which an unfinished restore goes on, or e if that restore has no point.
func (p pointPlanner) resumedPoint(e *entry, point *journalpb.Point) *entry {
	if point == nil || e.saved == nil || p.tx.Checkpoint(point.GetBaseId()) == nil {
		return e
	}
	return p.pointEntry(e.saved.GetId(), proto.CloneOf(point))
}

// sayExactness says whether the files and rows of a whole workspace's point belong together.
func (p pointPlanner) sayExactness(e *entry) {
	switch {
	case e.point == nil:
	case len(e.point.GetInexact()) == 0:
		p.say("That point is exact: all of its data is of one instant.")
	case e.exactAt.IsZero():
		p.say("That point is not exact: %s.", strings.Join(e.point.GetInexact(), "; "))
	default:
		p.say("That point is not exact: %s. The last exact one is of %s, %s earlier: for that, use -at=%s.",
			strings.Join(e.point.GetInexact(), "; "), p.timeText(e.exactAt), amount.Span(e.time().Sub(e.exactAt)),
			backup.TimeFlag(e.exactAt))
	}
}

// sayFetchesAll warns that a few files of a point cost as much as all of them.
func (p pointPlanner) sayFetchesAll(e *entry, volume string) {
	if e == nil || !e.point.Changes(volume) {
		return
	}
	base := p.tx.Checkpoint(e.point.GetBaseId())
	p.say("The whole volume (%s) is fetched for that. From backup %s of %s, only these files would be.",
		amount.Bytes(base.Volume(volume).GetBytes()), base.GetId(), p.timeText(base.GetTakenAt().AsTime()))
}
