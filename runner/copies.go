package runner

import (
	"context"
	"slices"
	"strings"

	"waypoint/api/deploymentpb"
	"waypoint/runner/data"
)

// keepsDirectories returns plugin.App.KeepsDirectories for the job. A project that has volumes with copies keeps them
// if they are no longer the default.
func (p *pipeline) keepsDirectories() bool {
	registration := p.Registration
	hasCopies := slices.ContainsFunc(registration.GetVolumes(), (*deploymentpb.Volume).GetHasCopies)
	return registration.GetVolumeCopies() > 1 || hasCopies
}

// placeStage sends the apps of a workspace to the writers of their volumes.
type placeStage struct{ *operation }

func (s placeStage) run(ctx context.Context) error {
	return s.Stage("place", "", func() (string, error) { return data.Copies(s.Job, s.AppRef("")).Place(ctx, s.settled) })
}

// settled is a volumes.SettledFunc.
func (s placeStage) settled(ctx context.Context, id, host string) (bool, error) {
	d, err := s.getDeployment(ctx, id)
	if err != nil {
		return false, err
	}
	// A deployment that is still starting gets no requests, and its own job waits for it.
	if !d.GetEntrypoint() || d.GetStatus() != deploymentpb.Status_STATUS_SUCCEEDED {
		return true, nil
	}
	rows, err := s.deployment(d).instances(ctx, false)
	if err != nil {
		return false, err
	}
	// The cluster may still take the instances on the old writer for ready.
	rows = slices.DeleteFunc(rows, func(i *deploymentpb.Instance) bool {
		return i.GetAskedToEnd() || (i.GetMachine() != "" && !strings.EqualFold(i.GetMachine(), host))
	})
	instances := fromRows(rows, map[string]bool{})
	keepsFailing := slices.ContainsFunc(instances, func(i instance) bool { return i.failure != "" })
	return keepsFailing || countReady(instances) >= int(d.GetInstances()), nil
}
