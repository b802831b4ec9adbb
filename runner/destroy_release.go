package runner

import (
	"context"
	"fmt"
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/runner/plugin"
)

// destroyReleases removes what the releases of an app have made before its last
// deployments are destroyed.
func (s destroyStage) destroyReleases(ctx context.Context, list []*deploymentpb.Deployment) error {
	apps := map[[2]string]*apppb.Ref{}
	for _, d := range list {
		apps[[2]string{d.GetApp().GetApp(), d.GetApp().GetWorkspace()}] = d.GetApp()
	}
	for _, ref := range apps {
		if err := s.destroyReleasesOf(ctx, ref, list); err != nil {
			return err
		}
	}
	return nil
}

func (s destroyStage) destroyReleasesOf(ctx context.Context, ref *apppb.Ref, list []*deploymentpb.Deployment) error {
	existing, err := s.list(ctx, ref)
	if err != nil {
		return err
	}
	for _, d := range existing {
		if !contains(list, d.GetId()) {
			return nil
		}
	}
	answer, err := s.deployments.ListReleases(ctx, &deploymentpb.ListReleasesRequest{App: ref})
	if err != nil {
		return fmt.Errorf("list releases: %w", err)
	}
	newest := map[string][]byte{} // data by plugin
	for _, release := range slices.Backward(answer.GetReleases()) {
		if _, ok := newest[release.GetPlugin()]; !ok || release.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED {
			newest[release.GetPlugin()] = release.GetData()
		}
	}
	for name, data := range newest {
		releaser, err := s.config.Plugins.Releaser(name)
		if err != nil {
			return err
		}
		destroyer, ok := releaser.(plugin.ReleaseDestroyer)
		if !ok {
			continue
		}
		s.printf("destroy the release of %s\n", ref.GetApp())
		if err := destroyer.DestroyRelease(ctx, &plugin.DestroyReleaseRequest{App: s.appOf(ref), Data: data, Output: s.attempt}); err != nil {
			return fmt.Errorf("destroy the release: %w", err)
		}
	}
	return nil
}
