package docker

import (
	"context"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/mount"

	"waypoint/runner/plugin"
)

// writtenStorage returns the volumes and directories that instances with these mounts write to, such as "volume data".
// It leaves out single files and sockets.
func writtenStorage(mounts []mount.Mount) []string {
	var all []string
	for _, m := range mounts {
		switch {
		case m.ReadOnly:
		case m.Type == mount.TypeVolume:
			all = append(all, "volume "+m.Source)
		case m.Type == mount.TypeBind && isDirectory(m.Source):
			all = append(all, "directory "+m.Source)
		}
	}
	return all
}

// isDirectory reports whether a path is a directory. A path that this machine does not have counts as a directory,
// because the engine may be on another machine.
func isDirectory(path string) bool {
	info, err := os.Stat(path)
	return err != nil || info.IsDir()
}

// Shared implements plugin.Sharer.
func (Platform) Shared(ctx context.Context, d *plugin.Deployment) ([]string, error) {
	var all []string
	err := changeInstances(ctx, d, func(found instances) error {
		mounts, err := found.mounts(ctx)
		all = writtenStorage(mounts)
		return err
	})
	return all, err
}

func (s containerSet) mounts(ctx context.Context) ([]mount.Mount, error) {
	t, err := templateOf(ctx, s.engine, s.list[0])
	if err != nil {
		return nil, err
	}
	return t.host.Mounts, nil
}

func (s service) mounts(context.Context) ([]mount.Mount, error) { return s.Mounts(), nil }

// exclusiveLabels returns a copy of the labels of a container or service, in which labelExclusive is complete. The
// stored label lacks the volumes that the engine has created for an image's VOLUME. Release 0.1 left out directories,
// and set no label if there was nothing else.
func exclusiveLabels(labels map[string]string, mounts []mount.Mount) map[string]string {
	stored, hasLabel := labels[labelExclusive]
	all := strings.FieldsFunc(stored, func(r rune) bool { return r == ',' })
	for _, item := range writtenStorage(mounts) {
		// A directory that is missing from an existing label may be meant to be shared: see launch.exclusive.
		isExclusive := !hasLabel || strings.HasPrefix(item, "volume ")
		if isExclusive && !slices.Contains(all, item) {
			all = append(all, item)
		}
	}
	labels = maps.Clone(labels)
	labels[labelExclusive] = strings.Join(all, ",")
	return labels
}
