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

// Fetched is the files that a toolbox has in ScratchDir + DataDir, on the machine of a volume.
type Fetched struct {
	Volume     *Volume
	Files      *Toolbox
	Entrypoint plugin.Binary
}

// Replay applies streams of "btrfs send" to the files, and syncs them. Source has the messages of filetree.ReplayData.
// Replay may leave a call of source.Recv behind.
func (f Fetched) Replay(ctx context.Context, source filetree.Conn) error {
	host := container.HostConfig{VolumesFrom: []string{f.Files.id}}
	return f.Volume.demand(ctx, f.Entrypoint, host, source, "--replay", stagedDir)
}

// Compare fails unless the volume has the same files.
func (f Fetched) Compare(ctx context.Context) error {
	own := engine.VolumeAt(f.Volume.name, DataDir, nil)
	own.ReadOnly = true
	host := container.HostConfig{VolumesFrom: []string{f.Files.id + ":ro"}, Mounts: []mount.Mount{own}}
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
