// Package volume serves the volumes of projects and how they are backed up, and connects the jobs that back them
// up with the machines that keep the backups, and users with the jobs that serve files. It must not know restic, and
// keeps nothing of what it passes on.
package volume

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/backuppb"
	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/policypb"
	"waypoint/api/projectpb"
	"waypoint/api/runnerpb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/access"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
)

// Keyring seals and opens keys and passwords; internal/seal's Keyring is one.
type Keyring interface {
	// Seal is deterministic: equal arguments result in equal envelopes.
	Seal(plaintext, aad []byte, salt string) ([]byte, error)
	Open(envelope, aad []byte) ([]byte, error)
}

// Config holds the dependencies of the service.
type Config struct {
	State   *call.State
	Keyring Keyring
	Now     func() time.Time // the cluster's time
	NodeID  string
	// Grant returns a repository in the cluster's bucket with a gateway's endpoint, a key for it and its password.
	Grant func(tx *state.Tx, store *backuppb.Store, readOnly bool) (*backuppb.Store, error)
	// Peer returns a connection to another node.
	Peer func(nodeID string) (grpc.ClientConnInterface, error)
	// Send queues a message for a runner. It reports false if the runner is not attached here or its queue is full.
	Send func(runnerID string, message *runnerpb.Down) bool
}

// Service answers for package waypoint.volume.
type Service struct {
	volumepb.UnimplementedVolumeServiceServer
	cfg Config

	mu      sync.Mutex
	tickets map[string]*ticket
}

// New returns the service.
func New(cfg Config) *Service { return &Service{cfg: cfg, tickets: map[string]*ticket{}} }

// Register adds the service to a server.
func (s *Service) Register(r grpc.ServiceRegistrar) {
	volumepb.RegisterVolumeServiceServer(r, s)
	volumepb.RegisterWorkspaceVolumeServiceServer(r, workspaceService{cfg: s.cfg})
}

// List lists volumes.
func (s *Service) List(ctx context.Context, req *volumepb.ListRequest) (*volumepb.ListResponse, error) {
	filter, err := names.Filter(req.GetApp())
	if err != nil {
		return nil, err
	}
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	var list []*volumepb.Volume
	for _, p := range tx.Projects() {
		for _, v := range p.GetVolumes() {
			b := p.BackupsOf(v.GetWorkspace(), v.GetName())
			ref := &apppb.Ref{Project: p.GetName(), App: filter.GetApp(), Workspace: v.GetWorkspace()}
			if selects(tx, filter, ref, v, b) {
				list = append(list, describe(tx, p, v, s.cfg.Now()))
			}
		}
	}
	answer := &volumepb.ListResponse{}
	answer.Volumes, answer.NextPageToken, err = call.Page(req, list, call.Same)
	return answer, err
}

func describe(tx *state.Tx, p *projectpb.Project, v *deploymentpb.Volume, now time.Time) *volumepb.Volume {
	return &volumepb.Volume{
		Project: p.GetName(),
		Volume:  v,
		Backups: tx.VolumeBackups(p.GetName(), v.GetWorkspace(), v.GetName()).Public(),
		Copies:  tx.CopiesOf(v),
		Problem: tx.VolumeProblem(p, v, now),

		JournalSince: journalSince(tx, p, v),
	}
}

func journalSince(tx *state.Tx, p *projectpb.Project, v *deploymentpb.Volume) *timestamppb.Timestamp {
	for _, c := range tx.CheckpointsWith(p.GetName(), v) {
		if c.GetJournal() != nil && v.GetHasCopies() {
			return c.GetTakenAt()
		}
	}
	return nil
}

// selects reports whether a filter matches a volume. Ref has the volume's project and workspace, and the filter's app.
func selects(tx *state.Tx, filter, ref *apppb.Ref, v *deploymentpb.Volume, b *volumepb.Backups) bool {
	otherProject := filter.GetProject() != "" && filter.GetProject() != ref.GetProject()
	otherWorkspace := filter.GetWorkspace() != "" && filter.GetWorkspace() != ref.GetWorkspace()
	if otherProject || otherWorkspace {
		return false
	}
	if ref.GetApp() == "" || b.GetApp().GetApp() == ref.GetApp() {
		return true
	}
	return slices.ContainsFunc(tx.Deployments(ref, false, 0), func(d *deploymentpb.Deployment) bool {
		return d.GetStorage().Has(v.GetName()) || slices.Contains(d.GetStorage().GetMountedCopies(), v.GetId())
	})
}

// GetPassword returns the password of a volume's backups.
func (s *Service) GetPassword(
	ctx context.Context, req *volumepb.GetPasswordRequest,
) (*volumepb.GetPasswordResponse, error) {
	workspace := cmp.Or(req.GetWorkspace(), names.DefaultWorkspace)
	err := cmp.Or(
		names.Check("project", req.GetProject()),
		names.Check("workspace", workspace),
		names.Check("volume", req.GetName()),
	)
	if err != nil {
		return nil, err
	}
	object := access.Object{Project: req.GetProject(), Workspace: workspace}
	if err := call.From(ctx).Scope.Check(policypb.Right_RIGHT_READ_SECRETS, object); err != nil {
		return nil, err
	}
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	// The password of a former block comes first, because the recovery file does not have it.
	block := tx.Project(req.GetProject()).BackupsOf(workspace, req.GetName())
	b := cmp.Or(block, tx.VolumeBackups(req.GetProject(), workspace, req.GetName()))
	if b == nil {
		return nil, errs.New(errs.NotFound,
			"project %s has no backups of a volume %q in workspace %s: see \"waypoint volume list\"",
			req.GetProject(), req.GetName(), workspace)
	}
	if b.IsDefault() {
		store, err := s.cfg.Grant(tx, b.Repository(), true)
		repository := "s3:" + tx.Bucket().GetStore().GetEndpoint() + "/" + path.Join(store.GetBucket(), store.GetPath())
		return &volumepb.GetPasswordResponse{Password: store.GetPassword(), Repository: repository}, err
	}
	passwords, err := s.passwords(b)
	if err != nil {
		return nil, err
	}
	return &volumepb.GetPasswordResponse{
		Password:   passwords[0],
		Repository: cmp.Or(b.URL(), "backups/"+b.Folder()),
	}, nil
}

func (s *Service) passwords(b *volumepb.Backups) ([]string, error) {
	aad := state.BackupPasswordAAD(b.GetApp().GetProject(), b.GetApp().GetWorkspace(), b.GetSchedule().GetVolume())
	var list []string
	for _, sealed := range b.GetSealedPasswords() {
		plain, err := s.cfg.Keyring.Open(sealed, aad)
		if err != nil {
			return nil, fmt.Errorf("decrypt the password of the backups: %w", err)
		}
		list = append(list, string(plain))
	}
	return list, nil
}

// GetWork returns what the calling job needs for its volume.
func (s *Service) GetWork(ctx context.Context, req *volumepb.GetWorkRequest) (*volumepb.GetWorkResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	job := tx.Job(call.From(ctx).Attempt.GetJobId())
	if job.GetSpec().SavesCheckpoint() {
		return s.savingWork(tx, job, req.GetName())
	}
	v, b, err := volumeOfJob(ctx, tx)
	if err != nil {
		return nil, err
	}
	if req.GetCheckpointId() != "" { // The volume's block may make backups of its own.
		all := tx.For(access.Everything())
		b = cmp.Or(all.DefaultBackups(all.Project(job.GetSpec().GetProject()), v), b)
	}
	if b.IsDefault() {
		return s.restoringWork(tx, job.GetSpec(), v, b, req.GetCheckpointId())
	}
	return s.workWith(tx, v, b, job.GetSpec().ServesFiles())
}

// workWith returns a volume and its backups with their secrets. Only a key for the cluster's bucket can be read-only.
func (s *Service) workWith(
	tx *state.Tx, v *deploymentpb.Volume, b *volumepb.Backups, readOnly bool,
) (work *volumepb.GetWorkResponse, err error) {
	work = &volumepb.GetWorkResponse{Volume: v, Backups: b.Public(), Machines: tx.Keepers(v, b), MakesClones: state.MakesClones(tx)}
	if b.IsDefault() {
		work.Backups.Schedule.Store, err = s.cfg.Grant(tx, b.Repository(), readOnly)
		work.Passwords = []string{work.GetBackups().GetSchedule().GetStore().GetPassword()}
		return work, err
	}
	work.Passwords, err = s.passwords(b)
	if err != nil {
		return nil, err
	}
	work.Backups.Schedule.Store, err = s.storeWithKey(b)
	return work, err
}

// volumeOfJob returns the volume that the calling job is about. For a part of a fork of the past, that is a volume of
// the forked workspace.
func volumeOfJob(ctx context.Context, tx *state.Tx) (*deploymentpb.Volume, *volumepb.Backups, error) {
	job := tx.Job(call.From(ctx).Attempt.GetJobId())
	spec := job.GetSpec()
	workspace := spec.GetWorkspace()
	forksBackup := spec.IsPart() && tx.WholeOf(job) != nil && spec.GetFork().GetAt() != nil
	if forksBackup {
		workspace = spec.GetFork().GetFrom()
		tx = tx.For(access.Everything())
	}
	p := tx.Project(spec.GetProject())
	v := p.Volume(workspace, spec.GetVolume())
	b := tx.VolumeBackups(spec.GetProject(), workspace, spec.GetVolume())
	isAtItsTime := func(c *checkpointpb.Checkpoint) bool { return proto.Equal(c.GetTakenAt(), spec.GetBackupAt()) }
	if v != nil && slices.ContainsFunc(tx.CheckpointsWith(spec.GetProject(), v), isAtItsTime) {
		b = cmp.Or(tx.DefaultBackups(p, v), b) // The job asks for that very backup, and not for one of the volume's block.
	}
	readsBackup := forksBackup || (spec.ServesFiles() && spec.GetBackupAt() != nil)
	if (!spec.AboutVolume() && !readsBackup) || b == nil {
		return nil, nil, errs.New(errs.Invalid, "only a job about a volume can do this")
	}
	return v, b, nil
}

// Report records what the calling job has done.
func (s *Service) Report(ctx context.Context, req *volumepb.ReportRequest) (*volumepb.ReportResponse, error) {
	if req.GetFence() == nil {
		return nil, errs.New(errs.Invalid, "a report needs the attempt of its job")
	}
	if req.GetSaved() != nil {
		return &volumepb.ReportResponse{}, s.reportSaved(ctx, req.GetFence(), req.GetSaved())
	}
	command := &commandpb.Command_VolumeReport{VolumeReport: &commandpb.VolumeReport{Report: req}}
	_, err := s.cfg.State.Write(ctx, command)
	return &volumepb.ReportResponse{}, err
}
