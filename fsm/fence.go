package fsm

import (
	"waypoint/api/authpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/errs"
)

// runningJob returns the running job whose current attempt the fence names.
func (o *op) runningJob(fence *deploymentpb.Fence) (*jobpb.Job, error) {
	job := o.Job(fence.GetJobId())
	switch {
	case job == nil:
		return nil, errs.New(errs.StaleAttempt, "there is no job %s", fence.GetJobId())
	case job.GetState() != jobpb.State_STATE_RUNNING || fences && job.GetAttempt() != fence.GetAttempt():
		return nil, errs.New(errs.StaleAttempt, "attempt %d of job %s is over", fence.GetAttempt(), fence.GetJobId())
	}
	return job, nil
}

// checkFence refuses a record of an attempt that is not the job's current one.
// A job may only make records for its own attempt. Users may make records outside of any job.
func (o *op) checkFence(fence *deploymentpb.Fence) error {
	job := o.caller.job
	if job != nil && (fence.GetJobId() != job.GetId() || fence.GetAttempt() != job.GetAttempt()) {
		return errs.New(errs.PermissionDenied, "job %s makes no records for others", job.GetId())
	}
	if o.caller.kind() == authpb.TokenKind_TOKEN_KIND_RUNNER {
		return errs.New(errs.PermissionDenied, "a runner makes records with the credential of its job only")
	}
	if fence.GetJobId() == "" {
		return nil
	}
	_, err := o.runningJob(fence)
	return err
}

// finishing describes a command that ends a build, a deployment or a release.
type finishing struct {
	what         string // for display: "build 01H..."
	status       deploymentpb.Status
	recordFence  *deploymentpb.Fence
	commandFence *deploymentpb.Fence
	wantFailure  bool
}

// checkFinish reports whether the operation has already ended with the wanted outcome.
// It returns an error if the operation cannot end with that outcome.
func (o *op) checkFinish(f finishing) (already bool, err error) {
	switch {
	case f.status == deploymentpb.Status_STATUS_SUCCEEDED && !f.wantFailure,
		f.status == deploymentpb.Status_STATUS_FAILED && f.wantFailure:
		return true, nil
	case f.status != deploymentpb.Status_STATUS_RUNNING:
		return false, errs.New(errs.Conflict, "%s has ended otherwise: %s", f.what, statusText(f.status))
	case f.recordFence.GetJobId() != f.commandFence.GetJobId(),
		f.recordFence.GetAttempt() != f.commandFence.GetAttempt():
		return false, errs.New(errs.StaleAttempt, "%s was begun by another attempt", f.what)
	}
	return false, o.checkFence(f.commandFence)
}

func statusText(s deploymentpb.Status) string {
	switch s {
	case deploymentpb.Status_STATUS_SUCCEEDED:
		return "it succeeded"
	case deploymentpb.Status_STATUS_FAILED:
		return "it failed"
	case deploymentpb.Status_STATUS_DESTROYED:
		return "it is destroyed"
	}
	return "it is running"
}

// outcome returns the status of an operation that has ended with the given error text, which is empty on success.
func outcome(failure string) deploymentpb.Status {
	if failure != "" {
		return deploymentpb.Status_STATUS_FAILED
	}
	return deploymentpb.Status_STATUS_SUCCEEDED
}
