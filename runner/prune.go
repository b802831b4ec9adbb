package runner

import (
	"context"
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
)

// prune destroys the deployments beyond the job's retention. A failure does not fail the
// job, because the release has succeeded and the next one prunes again.
func (s destroyStage) prune(ctx context.Context, ref *apppb.Ref) error {
	if s.spec.GetPruneRetain() == 0 {
		return nil
	}
	old, err := s.surplus(ctx, ref)
	if err == nil && len(old) == 0 {
		return nil
	}
	err = s.stage("prune", ref.GetApp(), func() (string, error) {
		if err != nil {
			return "", err
		}
		return s.destroyAll(ctx, old)
	})
	if ctx.Err() != nil || errs.Is(err, errs.StaleAttempt) {
		return err
	}
	return nil
}

// surplus returns the deployments that the job's retention does not keep.
func (s destroyStage) surplus(ctx context.Context, ref *apppb.Ref) ([]*deploymentpb.Deployment, error) {
	list, err := s.list(ctx, ref)
	if err != nil {
		return nil, err
	}
	h, err := s.history(ctx, ref)
	return h.surplus(list, int(s.spec.GetPruneRetain())), err
}

// stillSurplus removes deployments from a prune that have been released since the job was
// queued. If a user has selected the deployments, it keeps all.
func (s destroyStage) stillSurplus(ctx context.Context, list []*deploymentpb.Deployment) ([]*deploymentpb.Deployment, error) {
	if s.spec.GetPruneRetain() == 0 || len(list) == 0 {
		return list, nil
	}
	surplus, err := s.surplus(ctx, list[0].GetApp())
	return slices.DeleteFunc(list, func(d *deploymentpb.Deployment) bool { return !contains(surplus, d.GetId()) }), err
}
