package volume

import (
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/policypb"
	"waypoint/api/runnerpb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/internal/access"
	"waypoint/rpc/call"
)

// OpenFiles connects a user with a job that serves the files of a volume, through the home node of the job's runner.
func (s *Service) OpenFiles(stream serverStream) error {
	open, err := firstOf(stream)
	if err != nil {
		return err
	}
	return s.connectJob(stream, open.GetJobId())
}

// AcceptFiles joins the stream of a job with that of its user.
func (s *Service) AcceptFiles(stream serverStream) error { return s.Accept(stream) }

// connectJob is OpenFiles for a user, or for a node that has admitted one.
func (s *Service) connectJob(stream serverStream, id string) error {
	tx, err := s.cfg.State.Read(stream.Context())
	if err != nil {
		return err
	}
	info := call.From(stream.Context())
	fromNode := info.Caller == policypb.Caller_CALLER_NODE
	if fromNode {
		tx = tx.For(access.Everything())
	}
	job := tx.Job(id)
	if job == nil {
		return errs.New(errs.NotFound, "there is no job %q", id)
	}
	spec := job.GetSpec()
	if !fromNode {
		object := access.Object{Project: spec.GetProject(), Workspace: spec.GetWorkspace()}
		if err := info.Scope.Check(policypb.Right_RIGHT_EXEC, object); err != nil {
			return err
		}
		info.Note("project", spec.GetProject())
		info.Note("workspace", spec.GetWorkspace())
		info.Note("volume", spec.GetVolume())
		info.Note("path", spec.GetFiles().GetPath())
		info.Note("writes", spec.GetFiles().Writes())
	}
	runner := tx.For(access.Everything()).Runner(job.GetRunnerId())
	switch {
	case !spec.ServesFiles() || job.GetState() != jobpb.State_STATE_RUNNING:
		return errs.New(errs.Conflict, "job %s serves no files now", id)
	case runner.GetNodeId() == s.cfg.NodeID:
		fence := &deploymentpb.Fence{JobId: id, Attempt: job.GetAttempt()}
		err = s.await(stream, runner.GetId(), commandpb.JobTokenID(id, job.GetAttempt()), &runnerpb.Keep{Fence: fence})
	case fromNode:
		return errs.New(errs.Conflict, "the runner of job %s has moved to another server", id)
	default:
		err = s.forward(stream, runner.GetNodeId(), &volumepb.Chunk{JobId: id})
	}
	return withoutBlame(err)
}
