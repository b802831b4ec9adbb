package engine

import (
	"context"
	"time"

	"github.com/moby/moby/api/types/volume"
	"github.com/moby/moby/client"

	"waypoint/errs"
)

// LabelExpires is on a volume that only one job needs. It has the time, in RFC 3339, after which the volume is garbage.
const LabelExpires = "waypoint.expires"

// PruneExpired removes the volumes that jobs have left on this machine, unless a container has them.
func PruneExpired(ctx context.Context) error {
	return pruneVolumes(ctx, LabelExpires, func(v volume.Volume) bool {
		expires, err := time.Parse(time.RFC3339, v.Labels[LabelExpires])
		return err == nil && time.Now().After(expires)
	})
}

// pruneVolumes removes the garbage among the volumes that have a label and no container.
func pruneVolumes(ctx context.Context, label string, isGarbage func(volume.Volume) bool) error {
	e, err := Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	unused := client.Filters{}.Add("label", label).Add("dangling", "true")
	found, err := e.VolumeList(ctx, client.VolumeListOptions{Filters: unused})
	if err != nil {
		return errs.New(errs.Unavailable, "list volumes: %w", err)
	}
	for _, v := range found.Items {
		if isGarbage(v) {
			// The engine refuses if a container has just got the volume.
			_, _ = e.VolumeRemove(ctx, v.Name, client.VolumeRemoveOptions{})
		}
	}
	return nil
}
