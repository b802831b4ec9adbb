// Package journal finds the points of a workspace's journal, and sends their changes to the jobs that restore. It
// changes nothing, and must not know how the journal is written, nor how a job applies it.
package journal

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/checkpointpb"
	"waypoint/api/jobpb"
	"waypoint/api/journalpb"
	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/access"
	"waypoint/internal/bucket"
	"waypoint/internal/bucket/journal"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
)

// Config holds the dependencies of the service.
type Config struct {
	State  *call.State
	Client func(*state.Tx) (*bucket.Client, error)
	// Follow gives searches the entries from a base up to a time. If it is nil, they come from the bucket.
	Follow func(base *checkpointpb.Checkpoint, until time.Time) journal.Chain
}

// Service implements journalpb.JournalServiceServer.
type Service struct {
	journalpb.UnimplementedJournalServiceServer
	cfg       Config
	downloads *journal.Downloads
}

// New returns the service.
func New(cfg Config) *Service { return &Service{cfg: cfg, downloads: journal.NewDownloads()} }

// Register adds the service to a server.
func (s *Service) Register(r grpc.ServiceRegistrar) { journalpb.RegisterJournalServiceServer(r, s) }

// Find returns the last point to which a whole workspace can be restored.
func (s *Service) Find(ctx context.Context, req *journalpb.FindRequest) (*journalpb.Found, error) {
	tx, ref, err := s.open(ctx, state.WorkspaceOf(req), policypb.Right_RIGHT_READ)
	if err != nil {
		return nil, err
	}
	return s.Search(ctx, tx, ref, "", orForever(req.GetUntil()))
}

// open checks that a user has a right in the workspace that a request names.
func (s *Service) open(ctx context.Context, ref state.WorkspaceRef, right policypb.Right) (*state.Tx, state.WorkspaceRef, error) {
	ref.Workspace = cmp.Or(ref.Workspace, names.DefaultWorkspace)
	if err := cmp.Or(names.Check("project", ref.Project), names.Check("workspace", ref.Workspace)); err != nil {
		return nil, ref, err
	}
	if err := call.From(ctx).Scope.Check(right, access.Object{Project: ref.Project, Workspace: ref.Workspace}); err != nil {
		return nil, ref, err
	}
	tx, err := s.cfg.State.Read(ctx)
	return tx, ref, err
}

func orForever(until *timestamppb.Timestamp) time.Time {
	if until == nil {
		return journal.Forever()
	}
	return until.AsTime()
}

// FindForJob returns the point that the calling job reads, or that its test replays.
func (s *Service) FindForJob(ctx context.Context, _ *journalpb.FindForJobRequest) (*journalpb.Found, error) {
	tx, job, err := s.callingJob(ctx)
	if err != nil {
		return nil, err
	}
	spec := job.GetSpec()
	if spec.TestsRestore() {
		return s.searchLeadingTo(ctx, tx, tx.Checkpoint(spec.GetCheckpoint().GetId()))
	}
	ref, until, ok := pastOf(tx, job)
	if !ok {
		return nil, errs.New(errs.PermissionDenied, "only a job that reads the past of a volume looks for a point")
	}
	return s.searchAmong(ctx, tx, tx.OwnCheckpoints(ref.Project, ref.Workspace), spec.GetVolume(), until)
}

// callingJob returns the calling job, and a view of all workspaces. The job may read another workspace, which its
// submitter was allowed to read.
func (s *Service) callingJob(ctx context.Context) (*state.Tx, *jobpb.Job, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, nil, err
	}
	return tx.For(access.Everything()), tx.Job(call.From(ctx).Attempt.GetJobId()), nil
}

// pastOf returns the workspace and the time of which a job serves, forks or restores the files of its volume, if any.
func pastOf(tx *state.Tx, job *jobpb.Job) (ref state.WorkspaceRef, until time.Time, ok bool) {
	spec := job.GetSpec()
	switch {
	case spec.IsPart() && tx.WholeOf(job) != nil && spec.GetFork().GetAt() != nil:
		ref = state.WorkspaceRef{Project: spec.GetProject(), Workspace: spec.GetFork().GetFrom()}
		until = spec.GetFork().GetAt().AsTime()
	case spec.ServesFiles() && spec.GetBackupAt() != nil:
		ref = state.WorkspaceOf(spec)
		until = cmp.Or(spec.GetJournalUntil(), spec.GetBackupAt()).AsTime()
	case spec.GetOperation() == jobpb.Operation_OPERATION_VOLUME_RESTORE && spec.GetJournalUntil() != nil:
		ref = state.WorkspaceOf(spec)
		until = spec.GetJournalUntil().AsTime()
	}
	return ref, until, ref != state.WorkspaceRef{} && spec.GetVolume() != ""
}

// Read sends the streams that take the calling job's volume from the base of a point to that point.
func (s *Service) Read(req *journalpb.ReadRequest, stream journalpb.JournalService_ReadServer) error {
	ctx := stream.Context()
	tx, job, err := s.callingJob(ctx)
	if err != nil {
		return err
	}
	base := tx.Checkpoint(req.GetPoint().GetBaseId())
	last, isName := journal.ParseName(req.GetPoint().GetEntry())
	if !isName || !mayRead(tx, job, req.GetPoint(), base) {
		return errs.New(errs.PermissionDenied, "the job does not restore that point of the journal")
	}
	segment, isBase := journal.ParseSegment(base.GetJournal().GetSegment())
	if !isBase {
		return errs.New(errs.NotFound, "the journal no longer goes on from backup %s", req.GetPoint().GetBaseId())
	}
	j, err := s.journalOf(tx, base)
	if err != nil {
		return err
	}
	verified := func() error { return stream.Send(&journalpb.ReadResponse{Verified: true}) }
	name := job.GetSpec().GetVolume()
	volume := cmp.Or(req.GetPoint().JoinOf(name), &journalpb.Join{Id: base.Volume(name).GetId()})
	err = j.Replay(ctx, segment, last, volume, dataWriter{stream}, verified)
	if journal.IsFault(err) {
		return errs.New(errs.Conflict, "%v: repeat the command, which then ends at the last good point", err)
	}
	return unreadable(err)
}

// mayRead reports whether a job restores a point, or reads the past of a volume that the point's base has.
func mayRead(tx *state.Tx, job *jobpb.Job, point *journalpb.Point, base *checkpointpb.Checkpoint) bool {
	if own := job.GetSpec().GetCheckpoint().GetPoint(); own != nil {
		return job.GetSpec().IsPart() && tx.WholeOf(job) != nil && proto.Equal(own, point)
	}
	ref, _, ok := pastOf(tx, job)
	return ok && len(point.GetJoins()) == 0 && slices.Contains(tx.OwnCheckpoints(ref.Project, ref.Workspace), base)
}

func (s *Service) journalOf(tx *state.Tx, base *checkpointpb.Checkpoint) (journal.Journal, error) {
	client, err := s.cfg.Client(tx.For(access.Everything()))
	j := journal.Journal{Client: client, Folder: base.GetJournal().GetFolder(), Project: base.GetProject(), Workspace: base.GetWorkspace()}
	j.Downloads = s.downloads
	return j, err
}

// unreadable gives an error a kind that keeps the caller from blaming this node for a bucket that is away.
func unreadable(err error) error {
	if err == nil {
		return nil
	}
	return errs.New(errs.Conflict, "read the journal: %v", err)
}

// dataWriter sends what is written to it as the data of a stream.
type dataWriter struct {
	stream journalpb.JournalService_ReadServer
}

func (w dataWriter) Write(data []byte) (int, error) {
	const maxData = 64 << 10
	for piece := range slices.Chunk(data, maxData) {
		// gRPC may read a message after Send has returned.
		if err := w.stream.Send(&journalpb.ReadResponse{Data: slices.Clone(piece)}); err != nil {
			return 0, err
		}
	}
	return len(data), nil
}
