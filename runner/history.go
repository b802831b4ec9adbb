package runner

import (
	"context"
	"fmt"
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
)

// minRetain is how many deployments a prune keeps at least: the serving one, and the one
// that served before it, so that a rollback takes seconds.
const minRetain = 2

// history is the newest successful release of each deployment, newest first. The first
// one serves.
type history []*deploymentpb.Release

func (o *operation) history(ctx context.Context, ref *apppb.Ref) (history, error) {
	answer, err := o.deployments.ListReleases(ctx, &deploymentpb.ListReleasesRequest{App: ref})
	if err != nil {
		return nil, fmt.Errorf("list releases: %w", err)
	}
	var h history
	for _, release := range answer.GetReleases() {
		if release.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED && h.of(release.GetDeploymentId()) == nil {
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

// of returns the newest release of a deployment, or nil if it was never released.
func (h history) of(deployment string) *deploymentpb.Release {
	for _, release := range h {
		if release.GetDeploymentId() == deployment {
			return release
		}
	}
	return nil
}

// surplus returns which of the deployments, all that are not destroyed, a prune destroys:
// all but the retain ones that were released last. Those that were never released go once
// a newer one serves.
func (h history) surplus(list []*deploymentpb.Deployment, retain int) []*deploymentpb.Deployment {
	kept := map[string]bool{}
	for _, release := range h {
		if len(kept) < max(retain, minRetain) && contains(list, release.GetDeploymentId()) {
			kept[release.GetDeploymentId()] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(list), func(d *deploymentpb.Deployment) bool {
		next := h.of(d.GetId()) == nil && d.GetSequence() > h.serving().GetDeploymentSequence()
		return kept[d.GetId()] || next || d.GetStatus() == deploymentpb.Status_STATUS_RUNNING
	})
}

func contains(list []*deploymentpb.Deployment, id string) bool {
	return slices.ContainsFunc(list, func(d *deploymentpb.Deployment) bool { return d.GetId() == id })
}
