package runner

import (
	"context"
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
)

// prune destroys the deployments beyond the job's retention. A failure does not fail the job, because the release has
// succeeded and the next release prunes again.
func (s destroyStage) prune(ctx context.Context, ref *apppb.Ref) error {
	if s.Spec.GetPruneRetain() == 0 {
		return nil
	}
	surplus, listErr := s.surplus(ctx, ref)
	if listErr == nil && len(surplus) == 0 {
		return nil
	}
	err := s.Stage("prune", ref.GetApp(), func() (string, error) {
		if listErr != nil {
			return "", listErr
		}
		return s.destroyAll(ctx, surplus)
	})
	if ctx.Err() != nil || errs.Is(err, errs.StaleAttempt) {
		return err
	}
	return nil
}

// surplus returns the deployments that the job's retention does not keep.
func (s destroyStage) surplus(ctx context.Context, ref *apppb.Ref) ([]*deploymentpb.Deployment, error) {
	list, err := s.listDeployments(ctx, ref)
	if err != nil {
		return nil, err
	}
	h, err := s.history(ctx, ref)
	return h.surplus(list, int(s.Spec.GetPruneRetain())), err
}

// stillSurplus returns the deployments of a job that may still be destroyed. For a prune, it leaves out deployments
// that have been released since the job was queued. If a user has selected the deployments, it returns all of them.
func (s destroyStage) stillSurplus(
	ctx context.Context, list []*deploymentpb.Deployment,
) ([]*deploymentpb.Deployment, error) {
	if s.Spec.GetPruneRetain() == 0 || len(list) == 0 {
		return list, nil
	}
	surplus, err := s.surplus(ctx, list[0].GetApp())
	isRetained := func(d *deploymentpb.Deployment) bool { return !containsID(surplus, d.GetId()) }
	return slices.DeleteFunc(list, isRetained), err
}
