package fsm

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/fsm/state/handover"
	"waypoint/internal/access"
)

// This file has the deletion of the snapshots of volumes.

func aboutDeletedSnapshots(o *op, c *commandpb.CopiesDeleteSnapshots) ([]subject, error) {
	if o.caller.kind() != authpb.TokenKind_TOKEN_KIND_USER {
		return nil, errs.New(errs.PermissionDenied, "only users delete snapshots")
	}
	return changes(access.Object{Project: c.GetRequest().GetProject(), Workspace: c.GetRequest().GetWorkspace()}), nil
}

// copiesDeleteSnapshots deletes all of the named snapshots of a volume, or none.
func copiesDeleteSnapshots(o *op, c *commandpb.CopiesDeleteSnapshots) (*commandpb.Result, error) {
	request := c.GetRequest()
	v, err := namedCopies(o.Tx, request.GetProject(), request.GetWorkspace(), request.GetName())
	if err != nil {
		return nil, err
	}
	row := proto.CloneOf(v)
	if err := handover.DeleteSnapshots(row, request.GetSnapshotIds(), jobNeeding(o, v)); err != nil {
		return nil, err
	}
	return saveCopies(o, row), nil
}

// jobNeeding finds the job that has taken a snapshot of a volume and still runs, or a fork that may choose the snapshot.
// It also finds a job that may return the workspace to the snapshot.
func jobNeeding(o *op, v *copiespb.Volume) handover.JobNeeding {
	return func(s *copiespb.Snapshot) string {
		for _, other := range v.GetSnapshots() {
			if other.IsOpenClone() && other.GetClone().GetOrigin().Compare(s.GetRound()) == 0 {
				return other.GetJobId()
			}
		}
		for _, c := range state.KeptCheckpoints(o.Tx, v.GetProject(), v.GetWorkspace()) {
			returnsToIt := c.GetId() == s.GetId() || (s.GetInitial() && c.Volume(v.GetName()) == nil)
			if job := jobNeedingCheckpoint(o, c); returnsToIt && job != "" {
				return job
			}
		}
		for _, job := range o.JobsOfProject(v.GetProject()) {
			fork := job.GetSpec().GetFork()
			mayChoose := fork.GetFrom() == v.GetWorkspace() && fork.GetAt() != nil &&
				!s.GetCreatedAt().AsTime().After(fork.GetAt().AsTime())
			work := job.GetSpec().GetCheckpoint()
			restoresIt := (work.GetRestore() != nil && work.GetId() == s.GetId()) || restoresFilesOf(o, job.GetSpec(), s.GetId())
			if (mayChoose || restoresIt || job.GetId() == s.GetJobId()) && !state.JobEnded(job) {
				return job.GetId()
			}
		}
		return ""
	}
}

// restoresFilesOf reports whether a job copies files back from a snapshot, which it names by its time.
func restoresFilesOf(o *op, spec *jobpb.Spec, snapshotID string) bool {
	if spec.GetFiles().GetRestore() == nil {
		return false
	}
	s := o.CopiesNamed(spec.GetProject(), spec.GetWorkspace(), spec.GetVolume()).Snapshot(snapshotID)
	return s != nil && proto.Equal(s.GetCreatedAt(), spec.GetBackupAt())
}
