package engine

import (
	"context"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/volume"
)

// LabelRelay is on the container or service of a relay to the servers, and on the volume with its sockets. It has the
// ID of the deployment.
const LabelRelay = "waypoint.relay"

// isRelayMount reports whether a mount has the sockets of a relay. That volume has no data, and each machine has its
// own.
func isRelayMount(m mount.Mount) bool {
	return m.VolumeOptions != nil && m.VolumeOptions.Labels[LabelRelay] != ""
}

// PruneRelays removes the volumes that the relays of services have left on this machine. The job that destroys a
// deployment cannot reach the volumes of other machines.
func PruneRelays(ctx context.Context) error {
	return pruneVolumes(ctx, LabelRelay, func(volume.Volume) bool { return true })
}
