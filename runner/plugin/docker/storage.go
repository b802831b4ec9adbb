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

// written returns the volumes and directories that instances with these mounts write to, such as "volume data". Files
// and sockets are not among them.
func written(mounts []mount.Mount) []string {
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

// isDirectory is true for what this machine does not have: the engine may be on another one.
func isDirectory(path string) bool {
	info, err := os.Stat(path)
	return err != nil || info.IsDir()
}

// Shared implements plugin.Sharer.
func (Platform) Shared(ctx context.Context, d *plugin.Deployment) ([]string, error) {
	var all []string
	err := change(ctx, d, func(found instances) error {
		mounts, err := found.mounts(ctx)
		all = written(mounts)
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

// exclusiveLabels returns the labels of a container or service with what only one deployment can use. They lack the volumes
// that the engine has made for an image's VOLUME. Release 0.1 did not have directories among them either, and no label if there
// was nothing else.
func exclusiveLabels(labels map[string]string, mounts []mount.Mount) map[string]string {
	exclusive, labeled := labels[labelExclusive]
	all := strings.FieldsFunc(exclusive, func(r rune) bool { return r == ',' })
	for _, item := range written(mounts) {
		if (!labeled || strings.HasPrefix(item, "volume ")) && !slices.Contains(all, item) {
			all = append(all, item)
		}
	}
	labels = maps.Clone(labels)
	labels[labelExclusive] = strings.Join(all, ",")
	return labels
}
