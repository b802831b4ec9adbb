package runner

import (
	"cmp"
	"context"
	"io"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/runner/data"
	"waypoint/runner/job"
	"waypoint/runner/plugin"
)

// This file returns the volumes of a deployment that has failed outside of an atomic update. The cluster decides whether
// they may: see deploymentpb.WayBack.

// returnLimit is how long the earlier version of an app waits for its files.
const returnLimit = 5 * time.Minute

// returnFiles stops a failed deployment and returns its volumes, if it has a way back. The caller destroys the deployment
// afterward, so that the next job repeats an interrupted return. The error says that no version may start, because only
// some of the volumes may have returned.
func returnFiles(ctx context.Context, d deployment) (hasReturned bool, mixed error) {
	way := cmp.Or(d.row.GetWayBack(), readWayBack(ctx, d))
	if way == nil {
		return false, nil
	}
	var err error
	if way.GetObstacle() != "" {
		err = errs.New(errs.Invalid, "%s", way.GetObstacle())
	} else {
		err = stopAndReturn(ctx, d, way)
	}
	version := d.row.GetSequence()
	if err == nil {
		d.Printf("the files are as before v%d; \"waypoint volume snapshots\" lists those that it has left\n", version)
		return true, nil
	}
	now := readWayBack(ctx, d)
	if len(way.GetSnapshots()) > 1 && (now == nil || now.GetBegun()) {
		return false, errs.New(errs.Conflict, "only some volumes may be as before v%d (%v): "+
			`return all of them with "waypoint restore -before=%s/v%[1]d"`, version, err, d.row.GetApp().GetApp())
	}
	d.Printf("Warning: the files stay as v%d has left them: %v\n", version, err)
	return false, nil
}

// readWayBack returns the present way back of a deployment. It returns nil if there is none, or if that is unknown.
func readWayBack(ctx context.Context, d deployment) *deploymentpb.WayBack {
	if len(d.row.GetStorage().GetVolumes()) == 0 {
		return nil
	}
	ctx, cancel := job.RecordContext(ctx)
	defer cancel()
	row, err := d.getDeployment(ctx, d.row.GetId())
	if err != nil {
		return nil
	}
	return row.GetWayBack()
}

func stopAndReturn(ctx context.Context, d deployment, way *deploymentpb.WayBack) error {
	ctx, cancel := context.WithTimeout(ctx, returnLimit)
	defer cancel()
	if d.suspender() == nil {
		return errs.New(errs.Unimplemented, "this runner lacks the platform %q", d.row.GetPlugin())
	}
	stop := &plugin.SuspendRequest{Deployment: *d.describe(), AtOnce: true, Output: io.Discard}
	if err := d.suspender().Suspend(ctx, stop); err != nil {
		return err
	}
	return data.ReturnVolumes(ctx, d.data(), way.GetSnapshots())
}
