package dockervolume

import (
	"context"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"waypoint/errs"
	"waypoint/internal/filetree"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// Fetched is the files of a backup on the machine of a volume.
type Fetched struct {
	Volume     *Volume
	Files      *Toolbox // has them in ScratchDir + DataDir
	Dir        string   // is set instead of Files for a directory of the machine
	Entrypoint plugin.Binary
}

// mounts gives a container the files at ScratchDir + DataDir.
func (f Fetched) mounts() container.HostConfig {
	if f.Files != nil {
		return container.HostConfig{VolumesFrom: []string{f.Files.id}}
	}
	return container.HostConfig{Mounts: []mount.Mount{{Type: mount.TypeBind, Source: f.Dir, Target: stagedDir}}}
}

// StartToolbox starts a toolbox that has the files in ScratchDir + DataDir.
func (f Fetched) StartToolbox(ctx context.Context, image string) (*Toolbox, error) {
	return f.Volume.startToolbox(ctx, image, f.mounts())
}

// Replay applies streams of "btrfs send" to the files, and syncs them. Source has the messages of filetree.ReplayData.
// Replay may leave a call of source.Recv behind.
func (f Fetched) Replay(ctx context.Context, source filetree.Conn) error {
	return f.Volume.demand(ctx, f.Entrypoint, f.mounts(), source, "--replay", stagedDir)
}

// Compare fails unless a directory of the machine has the same files. If dir is empty, the volume takes its place.
func (f Fetched) Compare(ctx context.Context, dir string) error {
	other := engine.VolumeAt(f.Volume.name, DataDir, nil)
	if dir != "" {
		other = mount.Mount{Type: mount.TypeBind, Source: dir, Target: DataDir}
	}
	other.ReadOnly = true
	host := f.mounts()
	host.Mounts = append(host.Mounts, other)
	return f.Volume.demand(ctx, f.Entrypoint, host, nil, "--compare", DataDir, stagedDir)
}

// demand runs the entrypoint with some arguments in a helper, and fails unless that succeeds. The user may be nil.
func (v *Volume) demand(
	ctx context.Context, entrypoint plugin.Binary, host container.HostConfig, user filetree.Conn, args ...string,
) error {
	id, err := v.createHelper(context.WithoutCancel(ctx), entrypoint, host, args)
	if err != nil {
		return err
	}
	var complaint strings.Builder
	code, err := v.runHelper(ctx, id, user, &complaint)
	switch {
	case err != nil || code == 0:
		return err
	case complaint.Len() == 0:
		return errs.New(errs.Unavailable, "the container with the files on %s was stopped (exit code %d)", v.Host, code)
	}
	text := strings.TrimPrefix(strings.TrimSpace(complaint.String()), "waypoint-entrypoint: ")
	return errs.New(errs.Conflict, "on %s: %s", v.Host, text)
}
