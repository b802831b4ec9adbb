package engine

import (
	"context"
	"slices"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"waypoint/internal/handoff"
)

// Instances hand connections to the servers of their machine through sockets, which they find in a volume. On a
// machine with servers, that volume shows handoff.Dir. On any other machine the engine makes an empty volume,
// and the instances use tunnels. A bind mount would keep them from starting there.
const (
	socketsVolume = "waypoint-sockets"
	socketsTarget = "/.waypoint-sockets"
	// SocketsVariable tells the entrypoint where SocketsMount is.
	SocketsVariable = "WAYPOINT_ENTRYPOINT_SOCKETS=" + socketsTarget
)

// SocketsMount returns the mount of the volume with the servers' sockets.
func SocketsMount() mount.Mount { return ReadOnly(VolumeAt(socketsVolume, socketsTarget, nil)) }

// FilesMount returns the mount for the configuration files of a container with a read-only root file system. It is an
// anonymous volume, because scripts in a tmpfs cannot be executed.
func FilesMount() mount.Mount { return mount.Mount{Type: mount.TypeVolume, Target: "/.waypoint-files"} }

// isForEntrypoint reports whether a mount has the list of servers, their sockets, those of a relay, or configuration
// files.
func isForEntrypoint(m mount.Mount) bool {
	isSockets := m.Source == socketsVolume && m.Target == socketsTarget
	isList := m.Source == serversVolume && m.Target == serversTarget
	isFiles := m.Target == FilesMount().Target && (m.Source == "" || IsAnonymous(m.Source))
	return isSockets || isList || isRelayMount(m) || isFiles
}

// withoutEntrypointMounts returns the mounts that can have data of the app.
func withoutEntrypointMounts(mounts []mount.Mount) []mount.Mount {
	return slices.DeleteFunc(slices.Clone(mounts), isForEntrypoint)
}

// ProvideSockets makes the volume of SocketsMount show this machine's sockets, and reports whether it does. It can
// replace another volume of that name only while no container has that volume.
func (e *Engine) ProvideSockets(ctx context.Context) bool {
	dir := handoff.Dir()
	if dir == "" {
		return false
	}
	flavor, err := e.Flavor(ctx)
	if err != nil || flavor.remote || flavor.Desktop || flavor.Rootless || flavor.Podman {
		return false // Such an engine may not see the directory, and could then start no container with the volume.
	}
	found, err := e.VolumeInspect(ctx, socketsVolume, client.VolumeInspectOptions{})
	if err == nil && found.Volume.Options["device"] == dir {
		return true
	}
	if err == nil {
		_, _ = e.VolumeRemove(ctx, socketsVolume, client.VolumeRemoveOptions{}) // If it stays, VolumeCreate returns it.
	}
	created, err := e.VolumeCreate(ctx, client.VolumeCreateOptions{
		Name:       socketsVolume,
		DriverOpts: map[string]string{"type": "none", "o": "bind,ro", "device": dir},
	})
	return err == nil && created.Volume.Options["device"] == dir
}
