package engine

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"waypoint/runner/plugin"
)

// A subpath that the project file names can be a single file, which a Docker volume cannot be. So its tasks get a bind
// of the path at which the writer shows it, and the engine rejects a task while that path is missing. For all but the
// engine, such a mount stays one of the whole volume.
const (
	// labelBound is on the planned mount. It has the subpath in the form of plugin.Copies.Subpath.
	labelBound = "waypoint.bound-subpath"
	// labelPlannedMounts is on the service, because binds have no labels. It has the planned mounts by target, as JSON.
	labelPlannedMounts = "waypoint.planned-mounts"
)

// WithSubpath limits the mount of a volume with copies to a file or a directory in it. The subpath is clean and relative.
// It takes effect through BindSubpaths.
func WithSubpath(m mount.Mount, subpath string) mount.Mount {
	id, dir := CopiesOf(m)
	m = WithCopies(m, id, dir)
	m.VolumeOptions.Labels[labelBound] = "/" + subpath
	return m
}

// BindSubpaths replaces the mounts from WithSubpath in a new service. It returns an error if a subpath is missing.
func BindSubpaths(ctx context.Context, spec *swarm.ServiceSpec, copies plugin.Copies) error {
	planned := map[string]mount.Mount{}
	mounts := spec.TaskTemplate.ContainerSpec.Mounts
	for at, m := range mounts {
		shown, err := awaitBound(ctx, m, copies)
		if err != nil {
			return err
		}
		if shown != "" {
			planned[m.Target] = m
			mounts[at] = mount.Mount{Type: mount.TypeBind, Source: shown, Target: m.Target, ReadOnly: m.ReadOnly}
		}
	}
	if len(planned) == 0 {
		delete(spec.Labels, labelPlannedMounts) // The project file can set labels too.
		return nil
	}
	text, err := json.Marshal(planned)
	if err != nil {
		return fmt.Errorf("encode the mounts of service %s: %w", spec.Name, err)
	}
	spec.Labels[labelPlannedMounts] = string(text)
	return nil
}

// awaitBound returns the path at which the writer shows the subpath of a mount from WithSubpath, or "" for other mounts.
func awaitBound(ctx context.Context, m mount.Mount, copies plugin.Copies) (string, error) {
	id, _ := CopiesOf(m)
	if id == "" || m.VolumeOptions.Labels[labelBound] == "" {
		return "", nil
	}
	return copies.Subpath(ctx, id, m.VolumeOptions.Labels[labelBound])
}

// replacedByBinds returns the mounts that BindSubpaths has replaced in the service with these labels, by target.
func replacedByBinds(labels map[string]string) (planned map[string]mount.Mount) {
	_ = json.Unmarshal([]byte(labels[labelPlannedMounts]), &planned) // Most services lack the label.
	return planned
}
