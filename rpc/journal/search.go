package journal

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/checkpointpb"
	"waypoint/api/journalpb"
	"waypoint/api/policypb"
	"waypoint/fsm/state"
	"waypoint/internal/access"
	"waypoint/internal/backup"
	"waypoint/internal/bucket"
	"waypoint/internal/bucket/journal"
	"waypoint/rpc/call"
)

// A search reads and checks all entries that a restore would apply. So the user learns of a missing or damaged one
// before anything changes, and all volumes and databases end at the same point.

// Search returns the last point of a workspace up to a time. With the name of a volume, the point is only for that. It also
// finds the points of a workspace that was destroyed since, and for admins those of a destroyed project.
func (s *Service) Search(
	ctx context.Context, tx *state.Tx, ref state.WorkspaceRef, volume string, until time.Time,
) (*journalpb.Found, error) {
	return s.searchAmong(ctx, tx, visibleAround(ctx, tx, ref, until), volume, until)
}

// visibleAround is like state.CheckpointsAround, for what the caller may see.
func visibleAround(ctx context.Context, tx *state.Tx, ref state.WorkspaceRef, until time.Time) []*checkpointpb.Checkpoint {
	saved := state.CheckpointsAround(tx, ref, until)
	if call.From(ctx).Scope.Holds(policypb.Right_RIGHT_ADMINISTER) != nil {
		saved = slices.DeleteFunc(saved, tx.IsOfFormerProject)
	}
	return saved
}

// searchAmong is Search for the saved checkpoints of one workspace.
func (s *Service) searchAmong(
	ctx context.Context, tx *state.Tx, saved []*checkpointpb.Checkpoint, volume string, until time.Time,
) (*journalpb.Found, error) {
	base := lastBase(saved, until, func(c *checkpointpb.Checkpoint) bool { return canBringBack(c, volume) })
	if base == nil || !until.After(base.GetTakenAt().AsTime()) {
		return &journalpb.Found{}, nil
	}
	until = ownUntil(tx, base, until)
	chain, err := s.follow(ctx, tx, base, until)
	if err != nil {
		return nil, err
	}
	search := search{tx: tx, base: base, saved: saved, volume: volume, entries: chain.Entries}
	found := search.lastPoint()
	if chain.Fault != nil {
		found.Fault = chain.Fault.Error()
	}
	if chain.IsCut && found.GetLimit() == "" {
		found.Limit = "the journal was interrupted then, and has begun anew with a later backup"
	}
	if chain.Gap != "" && found.GetLimit() == "" {
		found.Limit = "it was interrupted then: " + pastGap(chain.Gap)
	}
	trouble := state.JournalTrouble(tx, state.WorkspaceOf(base))
	if trouble.GetProblem() != "" && until.After(trouble.GetStalledAt().AsTime()) && found.GetLimit() == "" {
		found.Limit = "it is interrupted: " + trouble.GetProblem()
	}
	return found, nil
}

// ownUntil limits a time in the journal of a base. The cluster from which this one was restored may have gone on with that.
func ownUntil(tx *state.Tx, base *checkpointpb.Checkpoint, until time.Time) time.Time {
	settings := tx.For(access.Everything()).Bucket()
	restoredAt := settings.GetRestore().GetStartedAt().AsTime()
	if !bucket.IsOwnFolder(settings, base.GetJournal().GetFolder()) && restoredAt.Before(until) {
		return restoredAt
	}
	return until
}

// lastBase returns the last of some saved checkpoints up to a time that is a base and fits, or nil.
func lastBase(saved []*checkpointpb.Checkpoint, until time.Time, fits func(*checkpointpb.Checkpoint) bool) *checkpointpb.Checkpoint {
	for _, c := range slices.Backward(saved) {
		if c.GetJournal() != nil && !c.GetTakenAt().AsTime().After(until) && fits(c) {
			return c
		}
	}
	return nil
}

// canBringBack reports whether the cluster's bucket has a checkpoint's files of a volume with copies or, without a name,
// all of the checkpoint.
func canBringBack(c *checkpointpb.Checkpoint, volume string) bool {
	if volume == "" {
		return c.IsWhole()
	}
	volumes, _ := backup.WithoutMissing(c)
	v := c.Volume(volume)
	return slices.Contains(volumes, v) && v.GetId() != "" && v.GetRepository().GetStore().GetGateway()
}

func (s *Service) follow(ctx context.Context, tx *state.Tx, base *checkpointpb.Checkpoint, until time.Time) (journal.Chain, error) {
	if s.cfg.Follow != nil {
		return s.cfg.Follow(base, until), nil
	}
	j, err := s.journalOf(tx, base)
	if err != nil {
		return journal.Chain{}, err
	}
	segment, _ := journal.ParseSegment(base.GetJournal().GetSegment()) // The leader has made the name.
	chain, err := j.Follow(ctx, segment, until)
	return chain, unreadable(err)
}

// search chooses among the entries that follow a base.
type search struct {
	tx      *state.Tx
	base    *checkpointpb.Checkpoint
	saved   []*checkpointpb.Checkpoint // of the workspace
	volume  string                     // empty for the whole workspace
	entries []journal.Entry
}

func (s search) lastPoint() *journalpb.Found {
	found := &journalpb.Found{}
	for i, e := range slices.Backward(s.entries) {
		if e.Name.IsBase() {
			continue
		}
		releases, misfit := s.releasesAt(i)
		if misfit != "" {
			found.Limit = misfit
			continue
		}
		found.Point = s.pointAt(i)
		found.CheckpointId = releases.GetId()
		found.ExactAt = s.exactUpTo(i)
		break
	}
	return found
}

// releasesAt returns the backup or the outline with which the entry with an index can be restored, or why there is none.
func (s search) releasesAt(index int) (_ *checkpointpb.Checkpoint, misfit string) {
	e := s.entries[index]
	if s.volume != "" {
		id := e.Volume(s.volume).GetId()
		if id != s.base.Volume(s.volume).GetId() || s.lastJoin(index, s.volume) != nil {
			return nil, "volume " + s.volume + " is not in the journal"
		}
		return s.base, ""
	}
	if len(e.GetDeployments()) == 0 && len(s.base.GetApps()) > 0 {
		return nil, "no app served then"
	}
	candidates := s.saved[slices.Index(s.saved, s.base):]
	if outline := s.tx.Checkpoint(e.GetOutlineId()); outline != nil {
		candidates = slices.Concat([]*checkpointpb.Checkpoint{outline}, candidates)
	}
	for _, c := range candidates {
		if c.IsWhole() && s.misfit(index, c) == "" {
			return c, ""
		}
	}
	return nil, s.misfit(index, candidates[0])
}

// misfit is journal.Misfit for the entry with an index. The files of each volume must also have a beginning.
func (s search) misfit(index int, releases *checkpointpb.Checkpoint) string {
	if misfit := journal.Misfit(s.entries[index].Entry, s.base, releases); misfit != "" {
		return misfit
	}
	for _, v := range releases.GetVolumes() {
		first := s.base.Volume(v.GetName())
		isInBase := first.GetId() == v.GetId() && first.GetRepository().GetStore().GetGateway()
		if v.GetBackupId() != "" && !isInBase && s.lastJoin(index, v.GetName()) == nil {
			return "volume " + v.GetName() + " is not in the journal"
		}
	}
	return ""
}

// lastJoin returns where a volume has last joined the chain between the base and the entry with an index, or nil.
func (s search) lastJoin(index int, name string) *journalpb.Join {
	for _, e := range slices.Backward(s.entries[1 : index+1]) {
		if v := e.Volume(name); v != nil && v.GetParent() == nil {
			return &journalpb.Join{Id: v.GetId(), Name: name, Sequence: e.Name.Sequence}
		}
	}
	return nil
}

// pointAt returns the point of the entry with an index.
func (s search) pointAt(index int) *journalpb.Point {
	last := s.entries[index]
	point := &journalpb.Point{BaseId: s.base.GetId(), Entry: last.Name.String(), TakenAt: timestamppb.New(last.Name.Time())}
	for _, e := range s.entries[1 : index+1] {
		for _, v := range e.Changed() {
			if !point.Changes(v.GetName()) {
				point.ChangedVolumes = append(point.ChangedVolumes, v.GetName())
			}
		}
	}
	if s.volume != "" {
		return point
	}
	for _, v := range last.GetVolumes() {
		if join := s.lastJoin(index, v.GetName()); join != nil {
			point.Joins = append(point.Joins, join)
		}
	}
	point.Inexact = s.inexact(last)
	for _, db := range s.base.GetDatabases() {
		if db.GetLsn() == "" {
			continue
		}
		position := journalpb.PositionOf(last.GetDatabases(), db.GetRecord().GetId())
		if position.GetReadAt().AsTime().Before(s.base.GetTakenAt().AsTime()) { // Its archive was behind.
			position = &journalpb.Position{DatabaseId: db.GetRecord().GetId(), Lsn: db.GetLsn(), Timeline: db.GetTimeline()}
		}
		point.Databases = append(point.Databases, position)
	}
	return point
}

// inexact says why the whole workspace would not be of one instant after a restore to an entry.
func (s search) inexact(e journal.Entry) []string {
	reasons := slices.Clone(e.GetInexact())
	for _, part := range s.base.WithoutJournal() {
		reasons = append(reasons, part+" is Redis, which has no journal and comes from the backup before")
	}
	return reasons
}

// exactUpTo returns the time of the last state up to the entry with an index that is of one instant, or nil.
func (s search) exactUpTo(index int) *timestamppb.Timestamp {
	for i, e := range slices.Backward(s.entries[:index+1]) {
		if e.Name.IsBase() || len(s.inexact(e)) > 0 {
			continue
		}
		if _, misfit := s.releasesAt(i); misfit == "" {
			return timestamppb.New(e.Name.Time())
		}
	}
	if len(s.base.GetInexact()) > 0 {
		return nil
	}
	return s.base.GetTakenAt()
}

// searchLeadingTo returns the point at which the journal leads to a checkpoint from the base before it. There is none if
// the chain has begun with that checkpoint.
func (s *Service) searchLeadingTo(ctx context.Context, tx *state.Tx, c *checkpointpb.Checkpoint) (*journalpb.Found, error) {
	own, isBase := journal.ParseSegment(c.GetJournal().GetSegment())
	isOnChain := func(other *checkpointpb.Checkpoint) bool {
		isEarlier := other != c && other.IsWhole()
		return isEarlier && other.GetJournal().GetChain() == c.GetJournal().GetChain() && other.GetFolder() == c.GetFolder()
	}
	base := lastBase(tx.OwnCheckpoints(c.GetProject(), c.GetWorkspace()), c.GetTakenAt().AsTime(), isOnChain)
	if !isBase || base == nil {
		return &journalpb.Found{}, nil
	}
	chain, err := s.follow(ctx, tx, base, own.Time().Add(time.Minute)) // The entries before a base can be a little newer.
	if err != nil {
		return nil, err
	}
	end := slices.IndexFunc(chain.Entries, func(e journal.Entry) bool { return e.Name.Segment == own })
	switch {
	case end >= 0:
		return &journalpb.Found{Point: search{base: base, entries: chain.Entries}.pointAt(end), CheckpointId: c.GetId()}, nil
	case chain.Fault != nil:
		return &journalpb.Found{Fault: chain.Fault.Error()}, nil
	}
	return &journalpb.Found{Fault: "the objects in the folder " + own.String() + " of the journal are missing"}, nil
}
