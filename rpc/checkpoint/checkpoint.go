// Package checkpoint takes the checkpoints of workspaces for jobs. The server that gets the call pauses the apps through
// the machine services, has the volumes' writers take snapshots, notes the position of each PostgreSQL, and resumes the
// apps. All connections and sessions are opened before the pause, and Raft records the result after it.
//
// It also describes the returns to kept checkpoints. It must not know how a job uses a checkpoint.
package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/execpb"
	"waypoint/api/linkpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/access"
	"waypoint/internal/shorten"
	"waypoint/internal/task"
	"waypoint/rpc/call"
)

const (
	// maxAttempts is how often a void checkpoint is taken. The last one is recorded as inexact.
	maxAttempts = 3
	// retryPause lets the apps answer the requests that have waited.
	retryPause = time.Second
	// snapshotLimit is how long writers may take for the snapshots that they are asked for through Raft.
	snapshotLimit = 2 * time.Minute
)

// Config holds the dependencies of the service.
type Config struct {
	State *call.State
	// Link returns a client for the service of a machine.
	Link func(*machinepb.Machine) (linkpb.LinkServiceClient, error)
	// Exec runs a command in an instance at any node. It fails unless the command exits with 0.
	Exec func(ctx context.Context, open *execpb.Open, stdin io.Reader, stdout io.Writer) error
	// Now is the cluster's time.
	Now func() time.Time
}

// Service answers for waypoint.checkpoint.CheckpointService.
type Service struct {
	checkpointpb.UnimplementedCheckpointServiceServer
	cfg Config
}

// New returns the service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// Register adds the service to a server.
func (s *Service) Register(r grpc.ServiceRegistrar) {
	checkpointpb.RegisterCheckpointServiceServer(r, s)
}

// Take takes a checkpoint for the calling job.
func (s *Service) Take(ctx context.Context, req *checkpointpb.TakeRequest) (*checkpointpb.CheckpointResponse, error) {
	id := call.ID(ctx, 0)
	for number := 1; ; number++ {
		tx, err := s.cfg.State.Read(ctx)
		if err != nil {
			return nil, err
		}
		tx = tx.For(access.Everything())
		job := tx.Job(call.From(ctx).Attempt.GetJobId())
		spec := job.GetSpec()
		workspace := state.CheckpointSource(spec)
		skipsBroken := req.GetSkipBroken() && (spec.BacksUpWorkspace() || spec.IsForcedRestore())
		check := func(c *checkpointpb.Checkpoint) error {
			if skipsBroken {
				return nil
			}
			return firstFailure(c, spec.BacksUpWorkspace())
		}
		switch {
		case workspace == "":
			return nil, errs.New(errs.Invalid, "only a running job that backs up, forks or changes a workspace can do this")
		case spec.GetBackup().GetCopyOf() != "":
			return &checkpointpb.CheckpointResponse{Checkpoint: tx.CheckpointOf(job).WithoutSecrets()}, nil
		case tx.Checkpoint(id) != nil: // The last attempt has recorded it, or another server before the call was repeated.
			return s.awaitSnapshots(ctx, tx.Checkpoint(id).WithoutSecrets(), check)
		case number > maxAttempts:
			return nil, errs.New(errs.Conflict, "the job's backup has been replaced by a newer one")
		}
		a := &attempt{cfg: s.cfg, tx: tx, isLast: number == maxAttempts, check: check}
		a.command = &commandpb.CheckpointRecord{
			Fence:      req.GetFence(),
			Checkpoint: tx.DraftCheckpoint(spec.GetProject(), workspace),
		}
		a.command.Checkpoint.Id = id
		if spec.KeepsCheckpoint() { // No app uses a database that was replaced, so it need not go back, nor even run.
			isFormer := func(db *checkpointpb.Database) bool { return db.GetRecord().IsFormer() }
			a.command.Checkpoint.Databases = slices.DeleteFunc(a.command.Checkpoint.Databases, isFormer)
		}
		err = a.run(ctx)
		if errors.Is(err, errVoid) {
			err = task.Sleep(ctx, retryPause)
		}
		if err != nil {
			return nil, err
		}
	}
}

// awaitSnapshots returns the copy of a recorded checkpoint when all of its snapshots have rounds.
func (s *Service) awaitSnapshots(
	ctx context.Context, c *checkpointpb.Checkpoint, check func(*checkpointpb.Checkpoint) error,
) (*checkpointpb.CheckpointResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, snapshotLimit)
	defer cancel()
	for _, volume := range c.GetVolumes() {
		if err := s.awaitSnapshot(ctx, volume); err != nil {
			volume.Failure = failureText(err)
		}
	}
	if err := check(c); err != nil {
		return nil, err
	}
	return &checkpointpb.CheckpointResponse{Checkpoint: c}, nil
}

func (s *Service) awaitSnapshot(ctx context.Context, volume *checkpointpb.Volume) error {
	for volume.GetSnapshotId() != "" {
		changes := state.NewWatchSet()
		v := s.cfg.State.ReadLocal(ctx).For(access.Everything()).Watch(changes).Copies(volume.GetId())
		snapshot := v.Snapshot(volume.GetSnapshotId())
		if snapshot.GetRound() != nil {
			break
		}
		if snapshot == nil || changes.Wait(ctx) != nil {
			return errs.New(errs.Conflict,
				`the primary machine of volume %s has not saved its files: see "waypoint volume list"`, volume.GetName())
		}
	}
	return nil
}

func failureText(err error) string {
	const maxBytes = 1000
	return shorten.Bytes(strings.ToValidUTF8(err.Error(), ""), maxBytes)
}

// firstFailure returns an error if a checkpoint lacks the snapshot of a volume or the position of a database. A
// backup does not need a database that no app uses.
func firstFailure(c *checkpointpb.Checkpoint, isBackup bool) error {
	var first string
	for _, v := range c.GetVolumes() {
		first = cmp.Or(first, v.GetFailure())
	}
	for _, db := range c.GetDatabases() {
		if !db.GetRecord().IsFormer() || !isBackup {
			first = cmp.Or(first, db.GetFailure())
		}
	}
	if first == "" {
		return nil
	}
	return errs.New(errs.Conflict, "%s", first)
}
