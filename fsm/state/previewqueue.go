package state

import (
	"cmp"
	"slices"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/previewpb"
)

// This file decides which previews get the places that a project's limit allows. All times count from the last push.

const (
	// MaxPreviewWait is how long the commit status of a waiting preview stays pending.
	MaxPreviewWait = time.Hour
	// keepStarted is how long a preview keeps its place against a newer push. Reviewers may have entered data.
	keepStarted = 24 * time.Hour
	// keepUnstarted is how long a preview that has failed to start keeps its place against an older push.
	keepUnstarted = time.Hour
)

// nextWaitingStep is NextPreviewStep for a preview that waits. It may start, evict another one, or become overdue.
func (tx *Tx) nextWaitingStep(p *previewpb.Preview) (at time.Time, hasStep bool) {
	mayStart := tx.IsWithinLimit(p)
	if mayStart || tx.Meta().NodeVersion < 6 {
		return at, mayStart
	}
	victim, at := tx.PreviewToEvict(p)
	overdueAt := p.LastPush().Add(MaxPreviewWait)
	if !p.GetOverdue() && (victim == nil || overdueAt.Before(at)) {
		return overdueAt, true
	}
	return at, victim != nil
}

// IsWithinLimit reports whether a waiting preview may start.
func (tx *Tx) IsWithinLimit(p *previewpb.Preview) bool {
	return len(tx.previewsAhead(p)) < int(p.GetSettings().GetLimit())
}

// previewsAhead returns the previews that have a place, or get one before a waiting preview does.
func (tx *Tx) previewsAhead(p *previewpb.Preview) []*previewpb.Preview {
	byPush := tx.Meta().NodeVersion >= 6
	return slices.DeleteFunc(tx.Previews(p.GetProject()), func(other *previewpb.Preview) bool {
		switch {
		case other.GetState() == previewpb.State_STATE_REMOVING:
			// A removal fails for as long as any machine is off, and that must not stop new previews.
			return other.GetFailures() > 0
		case other.GetState() != previewpb.State_STATE_WAITING:
			return false
		case byPush:
			return previewpb.ComparePushes(other, p) <= 0
		}
		byAge := other.GetCreatedAt().AsTime().Compare(p.GetCreatedAt().AsTime())
		return cmp.Or(byAge, cmp.Compare(other.GetNumber(), p.GetNumber())) >= 0
	})
}

// PreviewToEvict returns the preview whose place a waiting one may take first, and from when on, or nil. Only the
// first in the queue evicts, and only while no removal is about to make room.
func (tx *Tx) PreviewToEvict(p *previewpb.Preview) (victim *previewpb.Preview, at time.Time) {
	ahead := tx.previewsAhead(p)
	mustWait := slices.ContainsFunc(ahead, func(other *previewpb.Preview) bool {
		return other.GetState() == previewpb.State_STATE_WAITING || other.GetState() == previewpb.State_STATE_REMOVING
	})
	if mustWait {
		return nil, at
	}
	slices.SortFunc(ahead, previewpb.ComparePushes)
	for _, holder := range ahead {
		from, yields := tx.yieldsPlace(holder, p)
		if yields && (victim == nil || from.Before(at)) {
			victim, at = holder, from
		}
	}
	return victim, at
}

// yieldsPlace reports whether a preview gives its place to a waiting one, and from when on.
func (tx *Tx) yieldsPlace(holder, waiting *previewpb.Preview) (from time.Time, yields bool) {
	isOlder := previewpb.ComparePushes(holder, waiting) < 0
	switch {
	case holder.GetManual() || holder.GetWorking() || holder.GetDueAt() != nil:
		return from, false
	case !tx.hasFailedToStart(holder):
		return holder.LastPush().Add(keepStarted), isOlder
	case isOlder:
		return from, true
	}
	return holder.LastPush().Add(keepUnstarted), true
}

// hasFailedToStart reports whether a preview has nothing to visit because of its commit. After a failed copy or a lost
// runner, the next preview would fare no better.
func (tx *Tx) hasFailedToStart(p *previewpb.Preview) bool {
	if p.GetState() != previewpb.State_STATE_FAILED || !p.GetCopied() || p.GetFailures() > 0 {
		return false
	}
	isOwn := func(d *deploymentpb.Deployment) bool {
		return d.GetApp().GetWorkspace() == p.GetWorkspace() && !d.GetDatabase()
	}
	return !p.GetPrepared() || !slices.ContainsFunc(tx.ServingInProject(p.GetProject()), isOwn)
}
