package journal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/databasepb"
	"waypoint/api/journalpb"
	"waypoint/database"
	"waypoint/database/members"
	"waypoint/fsm/state"
	"waypoint/internal/task"
)

const (
	// actionLimit keeps a database that does not answer from holding up the volumes.
	actionLimit = 6 * time.Second
	// largeSegment is the size of WAL segments in the databases of release 0.3 and earlier. When a segment ends, commits
	// wait until the replica has its unused rest. At this size, that can take half of the time between two entries.
	largeSegment = 16 << 20
	// largeSegmentLife is the least time between the ends of two such segments. The next entry then comes just before
	// PostgreSQL's archive_timeout of a minute would end the segment.
	largeSegmentLife = 50 * time.Second
)

var errLargeSegments = errors.New("it is archived only once a minute until its next major upgrade, " +
	"because commits wait for its large WAL segments")

// positions follows the PostgreSQL databases of a workspace. An entry gets only positions that the archives reach, so
// a database that is behind keeps its last one.
type positions struct {
	task *Task
	all  []*position
}

// position is what is known of one database.
type position struct {
	id, name, primary string
	// archived is nil until the archive is known to reach a position. Read is that of the next entry, if it is another.
	archived, read *reading
	failure        error
	switchedAt     time.Time // when it was last asked to end a segment
}

// reading is the output of database.ActionPeek.
type reading struct {
	*journalpb.Position
	transactions string
}

// read notes the present position of each database.
func (p *positions) read(ctx context.Context, tx *state.Tx, ref state.WorkspaceRef) {
	known := p.all
	p.all = nil
	var asking task.WaitGroup
	for _, db := range state.JournaledDatabases(tx, ref) {
		next := &position{id: db.GetId(), name: db.Name()}
		if at := slices.IndexFunc(known, func(other *position) bool { return other.id == next.id }); at >= 0 {
			next.archived = known[at].archived
			next.switchedAt = known[at].switchedAt
		}
		p.all = append(p.all, next)
		asking.Go(func() { next.failure = next.peek(ctx, p.task, members.Status(tx, db, p.task.cfg.Now())) })
	}
	asking.Wait()
}

func (p *position) peek(ctx context.Context, t *Task, status *databasepb.Status) error {
	p.primary = status.With(databasepb.Role_ROLE_PRIMARY).GetInstanceId()
	backups := status.GetDatabase().GetBackups()
	switch {
	case p.primary == "":
		return errors.New("it has no primary")
	case !backups.IsUnbroken(status):
		return errors.New("its archive waits for a backup")
	}
	now := &reading{Position: &journalpb.Position{
		DatabaseId: p.id, Location: status.GetDatabase().GetSpec().Location(), ReadAt: timestamppb.New(t.cfg.Now()),
	}}
	output, err := p.run(ctx, t, database.ActionPeek)
	if err != nil {
		return err
	}
	var high, low, segmentSize uint32
	if _, err := fmt.Sscanf(output, "%X %X/%X %s %d", &now.Timeline, &high, &low, &now.transactions, &segmentSize); err != nil {
		return fmt.Errorf("its position cannot be read: %w", err)
	}
	now.Lsn = fmt.Sprintf("%X/%X", high, low)
	if now.GetTimeline() > backups.GetTimeline() {
		return errors.New("its archive waits for a backup")
	}
	isSwitchCostly := segmentSize >= largeSegment && len(status.GetMembers()) > 1
	switch {
	case p.archived.hasRowsOf(now):
		now.Lsn = p.archived.GetLsn()
		p.archived = now
	case isSwitchCostly && t.cfg.Now().Sub(p.switchedAt) < largeSegmentLife:
		return errLargeSegments
	default:
		p.read = now
	}
	return nil
}

// hasRowsOf reports whether nothing was committed between a reading, which may be nil, and a later one.
func (r *reading) hasRowsOf(later *reading) bool {
	return r != nil && r.transactions == later.transactions &&
		r.GetTimeline() == later.GetTimeline() && r.GetLocation() == later.GetLocation()
}

func (p *position) run(ctx context.Context, t *Task, action string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, actionLimit)
	defer cancel()
	return t.cfg.RunAction(ctx, p.primary, action)
}

// archive lets each database that has written archive its WAL up to the position that was read.
func (p *positions) archive(ctx context.Context) {
	var switching task.WaitGroup
	for _, db := range p.all {
		if db.read == nil {
			continue
		}
		db.switchedAt = p.task.cfg.Now()
		switching.Go(func() {
			_, db.failure = db.run(ctx, p.task, database.ActionSwitchWAL)
			if db.failure == nil {
				p.task.count(1, 0)
				db.archived = db.read
			}
			db.read = nil
		})
	}
	switching.Wait()
}

// archived returns the positions for an entry.
func (p *positions) archived() (list []*journalpb.Position) {
	for _, db := range p.all {
		if db.archived != nil {
			list = append(list, proto.CloneOf(db.archived.Position))
		}
	}
	return list
}

// inexact says why the positions are not of one instant with each other, and with some volumes.
func (p *positions) inexact(volumes int) (reasons []string) {
	for _, db := range p.all {
		switch {
		case db.failure != nil && db.archived != nil:
			at := db.archived.GetReadAt().AsTime().Format(time.DateTime)
			reasons = append(reasons, fmt.Sprintf("database %s has its rows only up to %s UTC", db.name, at))
		case volumes > 0:
			reasons = append(reasons, "the rows of database "+db.name+" are a moment older than the files")
		case len(p.all) > 1:
			reasons = append(reasons, "database "+db.name+" was read at a moment of its own")
		}
	}
	return reasons
}

// failure says why some database has no present position, or returns "".
func (p *positions) failure() string {
	for _, db := range p.all {
		if db.failure != nil {
			return fmt.Sprintf("database %s: %v", db.name, db.failure)
		}
	}
	return ""
}
