package journal

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/checkpointpb"
	"waypoint/api/journalpb"
	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/access"
	"waypoint/internal/bucket/journal"
	"waypoint/internal/clock"
	"waypoint/internal/filetree"
	"waypoint/rpc/call"
)

// This file helps users find the moment to which they want to go back.

const (
	// An entry gets a mark if it deletes or changes so many files of a volume.
	manyDeleted = 20
	manyChanged = 100
	// maxListed bounds each list of an answer.
	maxListed = 100
	// searchBudget is how many bytes of entries the search for one path may download.
	searchBudget = 64 << 20
)

// eachStep visits the entries of a workspace up to a time, newest first, until visit returns false or an error. It returns the
// time of the first base, or nil. The budget may be nil.
func (s *Service) eachStep(
	ctx context.Context, tx *state.Tx, ref state.WorkspaceRef, until time.Time, budget *journal.Budget,
	visit func(journal.Step) (bool, error),
) (*timestamppb.Timestamp, error) {
	bases := slices.DeleteFunc(visibleAround(ctx, tx, ref, until), func(c *checkpointpb.Checkpoint) bool { return c.GetJournal() == nil })
	if len(bases) == 0 {
		return nil, nil
	}
	inSameFolder := func(a, b *checkpointpb.Checkpoint) bool {
		return a.GetJournal().GetFolder() == b.GetJournal().GetFolder()
	}
	since := bases[0].GetTakenAt()
	for _, first := range slices.Backward(slices.CompactFunc(bases, inSameFolder)) {
		j, err := s.journalOf(tx, first)
		if err != nil {
			return nil, err
		}
		j.Budget = budget
		segment, _ := journal.ParseSegment(first.GetJournal().GetSegment()) // The leader has made the name.
		for step, err := range j.Steps(ctx, segment, ownUntil(tx, first, until)) {
			goesOn := true
			if err == nil && step.Previous != (journal.Name{}) { // Nothing from before the first entry can be restored.
				goesOn, err = visit(step)
			}
			if errors.Is(err, journal.ErrBudget) {
				return since, err
			}
			if err != nil || !goesOn {
				return since, unreadable(err)
			}
		}
	}
	return since, nil
}

// before returns a time that selects the state before a step. It has milliseconds, because a whole second would also select a
// backup from later in that second.
func before(step journal.Step) *timestamppb.Timestamp {
	at := step.Name.Time().Add(-time.Millisecond)
	if at.Nanosecond() == 0 {
		at = at.Add(-time.Millisecond)
	}
	return timestamppb.New(at)
}

// GetTimeline returns the span of a workspace's journal, its gaps, and the times at which many files have changed.
func (s *Service) GetTimeline(ctx context.Context, req *journalpb.TimelineRequest) (*journalpb.Timeline, error) {
	tx, ref, err := s.open(ctx, state.WorkspaceOf(req), policypb.Right_RIGHT_READ)
	if err != nil {
		return nil, err
	}
	t := &journalpb.Timeline{}
	if trouble := state.JournalTrouble(tx, ref); trouble.GetProblem() != "" {
		t.Gaps = []*journalpb.Gap{{Since: trouble.GetStalledAt(), Reason: trouble.GetProblem()}}
	}
	var later []*journalpb.Mark
	t.Since, err = s.eachStep(ctx, tx, ref, journal.Forever(), nil, func(step journal.Step) (bool, error) {
		t.Until = cmp.Or(t.GetUntil(), timestamppb.New(step.Name.Time()))
		if gap := gapBefore(step); gap != nil && len(t.GetGaps()) < maxListed {
			t.Gaps = append(t.Gaps, gap)
		}
		later = addMarks(t, step, later)
		return true, nil
	})
	t.Until = cmp.Or(t.GetUntil(), t.GetSince())
	return t, err
}

// gapBefore returns nil if the journal has all changes between a step and the one before.
func gapBefore(step journal.Step) *journalpb.Gap {
	gap := &journalpb.Gap{Since: timestamppb.New(step.Previous.Time()), Until: timestamppb.New(step.Name.Time())}
	switch {
	case step.Summary != nil && step.GetParent() == "":
		gap.Reason = "the journal was interrupted, and has begun anew with a backup"
	case step.GetParent() != step.Previous.String():
		gap.Reason = "an object is missing or damaged, so there is no point until the next backup"
	case step.GetGap() != "" && step.GetGapSince().AsTime().Before(step.Name.Time()):
		gap.Since, gap.Reason = step.GetGapSince(), pastGap(step.GetGap())
	default:
		return nil
	}
	return gap
}

// pastGap rewords what an entry has noted of a gap. That is the error of the moment, whose advice no longer applies.
func pastGap(noted string) string {
	for _, advice := range []string{`"waypoint `, "try again"} {
		before, _, hasAdvice := strings.Cut(noted, advice)
		if clause := max(strings.LastIndex(before, ": "), strings.LastIndex(before, "; ")); hasAdvice && clause > 0 {
			noted = noted[:clause]
		}
	}
	return strings.NewReplacer(" is being ", " was being ", " is ", " was ").Replace(noted)
}

// addMarks returns the marks of a step. It extends those of the next step, so that a long deletion has one mark.
func addMarks(t *journalpb.Timeline, step journal.Step, ofNext []*journalpb.Mark) (own []*journalpb.Mark) {
	for _, c := range step.GetVolumes() {
		if c.GetDeleted() < manyDeleted && c.GetChanged() < manyChanged {
			continue
		}
		continues := func(m *journalpb.Mark) bool {
			return m.GetVolume() == c.GetVolume() && m.GetAt().AsTime().Sub(step.Name.Time()) < time.Minute
		}
		mark := &journalpb.Mark{Volume: c.GetVolume()}
		if i := slices.IndexFunc(ofNext, continues); i >= 0 {
			mark = ofNext[i]
		} else if len(t.GetMarks()) < maxListed {
			t.Marks = append(t.Marks, mark)
		}
		mark.At, mark.Before = timestamppb.New(step.Name.Time()), before(step)
		mark.Deleted += c.GetDeleted()
		mark.Changed += c.GetChanged()
		own = append(own, mark)
	}
	return own
}

// ListVersions returns the changes of a path.
func (s *Service) ListVersions(ctx context.Context, req *journalpb.VersionsRequest) (*journalpb.Versions, error) {
	tx, ref, err := s.open(ctx, state.WorkspaceOf(req), policypb.Right_RIGHT_EXEC)
	if err != nil {
		return nil, err
	}
	name, err := filetree.Clean(req.GetPath())
	if err != nil {
		return nil, err
	}
	hasVolume := func(c *checkpointpb.Checkpoint) bool { return c.Volume(req.GetVolume()) != nil }
	until := orForever(req.GetUntil())
	if tx.Project(ref.Project).Volume(ref.Workspace, req.GetVolume()) == nil && !slices.ContainsFunc(visibleAround(ctx, tx, ref, until), hasVolume) {
		return nil, errs.New(errs.NotFound, `workspace %s has no volume %q: see "waypoint volume list"`, ref.Workspace, req.GetVolume())
	}
	return s.versions(ctx, tx, ref, until, req.GetVolume(), name, maxListed)
}

// LastVersion returns at most one change of a clean path, the last one. It returns nil if the caller may not read files.
func (s *Service) LastVersion(ctx context.Context, tx *state.Tx, ref state.WorkspaceRef, volume, name string) (*journalpb.Versions, error) {
	if call.From(ctx).Scope.Check(policypb.Right_RIGHT_EXEC, access.Object{Project: ref.Project, Workspace: ref.Workspace}) != nil {
		return nil, nil
	}
	return s.versions(ctx, tx, ref, journal.Forever(), volume, name, 1)
}

func (s *Service) versions(
	ctx context.Context, tx *state.Tx, ref state.WorkspaceRef, until time.Time, volume, name string, limit int,
) (_ *journalpb.Versions, err error) {
	found := &journalpb.Versions{}
	unsearched := clock.Now() // the newest time whose changes are still unknown
	if until.Before(unsearched) {
		unsearched = until
	}

	found.Since, err = s.eachStep(ctx, tx, ref, until, &journal.Budget{Bytes: searchBudget}, func(step journal.Step) (bool, error) {
		kind, err := step.ChangeAt(ctx, volume, name)
		if err != nil {
			unsearched = step.Name.Time()
			return false, err
		}
		unsearched = step.Previous.Time()
		if kind != journalpb.PathChange_KIND_UNSPECIFIED {
			found.Versions = append(found.Versions, &journalpb.Version{At: timestamppb.New(step.Name.Time()), Before: before(step), Kind: kind})
		}
		found.More = len(found.GetVersions()) == limit
		return !found.GetMore(), nil
	})
	if errors.Is(err, journal.ErrBudget) {
		found.More, found.SearchedSince = true, timestamppb.New(unsearched)
		return found, nil
	}
	return found, err
}
