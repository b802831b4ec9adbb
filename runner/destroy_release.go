package runner

import (
	"context"
	"fmt"
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/runner/plugin"
)

// destroyReleases removes what the releases of an app have made, for each app whose last deployments are in the list.
// It is called before these deployments are destroyed.
func (s destroyStage) destroyReleases(ctx context.Context, list []*deploymentpb.Deployment) error {
	type appKey struct{ app, workspace string }
	apps := map[appKey]*apppb.Ref{}
	for _, d := range list {
		ref := d.GetApp()
		apps[appKey{ref.GetApp(), ref.GetWorkspace()}] = ref
	}
	for _, ref := range apps {
		if err := s.destroyReleasesOf(ctx, ref, list); err != nil {
			return err
		}
	}
	return nil
}

// destroyReleasesOf is destroyReleases for one app.
func (s destroyStage) destroyReleasesOf(ctx context.Context, ref *apppb.Ref, list []*deploymentpb.Deployment) error {
	existing, err := s.listDeployments(ctx, ref)
	if err != nil {
		return err
	}
	for _, d := range existing {
		if !containsID(list, d.GetId()) {
			return nil // The app keeps a deployment.
		}
	}
	answer, err := s.deployments.ListReleases(ctx, &deploymentpb.ListReleasesRequest{App: ref})
	if err != nil {
		return fmt.Errorf("list releases: %w", err)
	}
	// Each plugin gets the data of its newest successful release or, if none has succeeded, of its oldest release.
	dataByPlugin := map[string][]byte{}
	for _, release := range slices.Backward(answer.GetReleases()) {
		_, seen := dataByPlugin[release.GetPlugin()]
		if !seen || release.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED {
			dataByPlugin[release.GetPlugin()] = release.GetData()
		}
	}
	for name, data := range dataByPlugin {
		releaser, err := s.config.Plugins.Releaser(name)
		if err != nil {
			return err
		}
		destroyer, ok := releaser.(plugin.ReleaseDestroyer)
		if !ok {
			continue
		}
		s.Printf("destroy the release of %s\n", ref.GetApp())
		req := &plugin.DestroyReleaseRequest{App: s.AppOf(ref), Data: data, Output: s.Log}
		if err := destroyer.DestroyRelease(ctx, req); err != nil {
			return fmt.Errorf("destroy the release: %w", err)
		}
	}
	return nil
}
