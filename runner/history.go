package runner

import (
	"context"
	"fmt"
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
)

// minRetain is how many deployments a prune keeps at least: the serving deployment and its predecessor, so that a
// rollback takes only seconds.
const minRetain = 2

// history has the newest successful release of each of an app's deployments, newest first. The deployment of the first
// release serves.
type history []*deploymentpb.Release

func (o *operation) history(ctx context.Context, ref *apppb.Ref) (history, error) {
	answer, err := o.deployments.ListReleases(ctx, &deploymentpb.ListReleasesRequest{App: ref})
	if err != nil {
		return nil, fmt.Errorf("list releases: %w", err)
	}
	var h history
	for _, release := range answer.GetReleases() {
		succeeded := release.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED
		if succeeded && h.releaseOf(release.GetDeploymentId()) == nil {
			h = append(h, release)
		}
	}
	return h, nil
}

// serving returns the release of the serving deployment, or nil.
func (h history) serving() *deploymentpb.Release {
	if len(h) == 0 {
		return nil
	}
	return h[0]
}

// releaseOf returns the newest release of a deployment, or nil if it was never released.
func (h history) releaseOf(deployment string) *deploymentpb.Release {
	for _, release := range h {
		if release.GetDeploymentId() == deployment {
			return release
		}
	}
	return nil
}

// surplus returns the deployments that a prune destroys. The list has all deployments that are not destroyed yet. A
// prune keeps the retain deployments that were released last, and the deployments that are still being made. A
// deployment that was never released is kept until a newer deployment serves.
func (h history) surplus(list []*deploymentpb.Deployment, retain int) []*deploymentpb.Deployment {
	retained := map[string]bool{}
	for _, release := range h {
		if len(retained) < max(retain, minRetain) && containsID(list, release.GetDeploymentId()) {
			retained[release.GetDeploymentId()] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(list), func(d *deploymentpb.Deployment) bool {
		awaitsRelease := h.releaseOf(d.GetId()) == nil && d.GetSequence() > h.serving().GetDeploymentSequence()
		inProgress := d.GetStatus() == deploymentpb.Status_STATUS_RUNNING
		return retained[d.GetId()] || awaitsRelease || inProgress
	})
}

func containsID(list []*deploymentpb.Deployment, id string) bool {
	return slices.ContainsFunc(list, func(d *deploymentpb.Deployment) bool { return d.GetId() == id })
}
