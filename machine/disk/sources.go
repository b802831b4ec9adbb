package disk

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"waypoint/api/apppb"
)

// The labels that runners give to the containers of apps and databases.
const (
	projectLabel   = "waypoint.project"
	appLabel       = "waypoint.app"
	workspaceLabel = "waypoint.workspace"
	databaseLabel  = "waypoint.database"
)

// maxName is the length of the longest name of a project, an app or a workspace.
const maxName = 63

// source is a plain volume, or the writable layers of all containers of an app. Stopped containers count, or else an
// app that crashes again and again would never seem to grow. Logs do not count, because runners limit their size.
type source struct {
	app        *apppb.Ref // one of the apps that write to it
	isDatabase bool
	volume     string // empty for layers
	dir        string // of the volume

	size         int64 // in bytes
	isIncomplete bool  // the engine has failed to measure a layer

	running, paused []string // the IDs of the containers that can write to it
}

// measure returns the sources on the monitor's disk, by keys that stay the same.
func (m *Monitor) measure(ctx context.Context, engine *client.Client) (map[string]*source, error) {
	dirs := m.cfg.Dirs()
	hasLayers := m.has(dirs.Layers)
	ofApps := client.Filters{}.Add("label", projectLabel, appLabel)
	listed, err := engine.ContainerList(ctx, client.ContainerListOptions{All: true, Size: hasLayers, Filters: ofApps})
	if err != nil {
		return nil, fmt.Errorf("measure the containers: %w", err)
	}
	sources := map[string]*source{}
	for _, c := range listed.Items {
		app := &apppb.Ref{Project: c.Labels[projectLabel], App: c.Labels[appLabel], Workspace: c.Labels[workspaceLabel]}
		if max(len(app.Project), len(app.App), len(app.Workspace)) > maxName {
			continue // No runner has started it.
		}
		if hasLayers {
			layers := addWriter(sources, "app/"+app.Project+"/"+app.App+"/"+app.Workspace, app, c)
			layers.size += max(c.SizeRw, 0)
			layers.isIncomplete = layers.isIncomplete || c.SizeRw < 0
		}
		for _, mounted := range c.Mounts {
			if mounted.Type != mount.TypeVolume || mounted.Driver != "local" || !mounted.RW {
				continue
			}
			// The list can lack the directory. A volume with copies has another file system mounted on it.
			dir := filepath.Join(dirs.Data, "volumes", mounted.Name, "_data")
			if m.has(dir) {
				volume := addWriter(sources, "volume/"+mounted.Name, app, c)
				volume.volume = mounted.Name
				volume.dir = dir
			}
		}
	}
	for _, s := range sources {
		if s.dir != "" {
			s.size = allocated(ctx, s.dir)
		}
	}
	return sources, ctx.Err()
}

// addWriter adds a container to a source, which it creates if necessary.
func addWriter(sources map[string]*source, key string, app *apppb.Ref, c container.Summary) *source {
	if sources[key] == nil {
		sources[key] = &source{app: app, isDatabase: c.Labels[databaseLabel] != ""}
	}
	s := sources[key]
	switch c.State {
	case container.StateRunning:
		s.running = append(s.running, c.ID)
	case container.StatePaused:
		s.paused = append(s.paused, c.ID)
	}
	return s
}

func isSameFileSystem(a, b string) bool {
	var first, second syscall.Stat_t
	return syscall.Stat(a, &first) == nil && syscall.Stat(b, &second) == nil && first.Dev == second.Dev
}

// allocated returns the bytes that the files in a directory take on the disk. It skips files that vanish meanwhile.
func allocated(ctx context.Context, dir string) int64 {
	const blockSize = 512
	var total int64
	linked := map[uint64]bool{}
	_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		var stat syscall.Stat_t
		if err != nil || syscall.Lstat(path, &stat) != nil || linked[stat.Ino] {
			return nil
		}
		if stat.Nlink > 1 && !entry.IsDir() {
			linked[stat.Ino] = true
		}
		total += stat.Blocks * blockSize
		return ctx.Err() // The caller checks ctx too.
	})
	return total
}

// rootOf returns the directory in which root finds the files of a paused container, or "".
func rootOf(ctx context.Context, engine *client.Client, id string) string {
	found, err := engine.ContainerInspect(ctx, id, client.ContainerInspectOptions{})
	if err != nil || found.Container.State.Pid == 0 {
		return ""
	}
	return fmt.Sprintf("/proc/%d/root", found.Container.State.Pid)
}
