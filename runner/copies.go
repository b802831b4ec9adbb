package runner

import (
	"context"
	"slices"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/internal/allowance"
	"waypoint/runner/volumes"
)

// copies returns the job's access to the volumes with copies in the workspace of an app.
func (o *operation) copies(app *apppb.Ref) *volumes.Copies {
	registration := o.Registration
	return &volumes.Copies{
		API:        o.copiesAPI,
		Fence:      o.Fence,
		Project:    app.GetProject(),
		Workspace:  app.GetWorkspace(),
		Since:      registration.GetPredecessor().GetInheritance().GetVolumesSince(),
		Default:    int(registration.GetVolumeCopies()),
		Disposable: registration.GetFork() != nil || registration.GetPreview() != nil || o.Spec.GetFork() != nil,
		Confined:   o.AppOf(app).Forbids(allowance.Directories),
		Output:     o.Log,
	}
}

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
	return s.Stage("place", "", func() (string, error) { return s.copies(s.AppRef("")).Place(ctx, s.settled) })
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
