package compose

import (
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// mount is an item of "volumes" that applies to a service.
type mount struct {
	config types.ServiceVolumeConfig
	// owner is the service that has the item. It is another one if volumes_from leads there.
	owner string
	// where is the path of the attribute that gives the service the mount.
	where []string
}

// mounts returns the service's own mounts, and those that it takes from other services with volumes_from.
func (s *service) mounts() []mount {
	var all []mount
	targets := map[string]bool{}
	add := func(m mount) {
		if !targets[m.config.Target] {
			targets[m.config.Target] = true
			all = append(all, m)
		}
	}
	for _, v := range s.config.Volumes {
		add(mount{config: v, owner: s.config.Name, where: []string{"volumes", "~" + v.Target}})
	}
	// As in Docker, the service's own mount of a path wins, and then that of the last item.
	for _, item := range slices.Backward(s.config.VolumesFrom) {
		where := []string{"volumes_from", item}
		name, _, _ := strings.Cut(item, ":")
		inherited := s.inheritedMounts(item, map[string]bool{s.config.Name: true})
		switch {
		case strings.HasPrefix(item, types.ContainerPrefix):
			s.refuse("volumes_from can name only services: declare that container's volumes as external", where...)
		case len(inherited) == 0:
			s.refuse(name+" has no volumes, and those of its image cannot be shared: list them in "+name, where...)
		case len(all)+len(inherited) > maxEntries:
			s.refuse("volumes_from gives it too many mounts: list those that it needs", where...)
		default:
			s.warn("it gets the volumes that "+name+" lists, but no further VOLUME of that image", where...)
			for _, m := range inherited {
				m.where = where
				add(m)
			}
		}
	}
	return all
}

// inheritedMounts returns the mounts that an item of volumes_from stands for, such as "db" or "db:ro". It skips the
// services that have been seen.
func (t *translator) inheritedMounts(item string, seen map[string]bool) (all []mount) {
	name, mode, _ := strings.Cut(item, ":")
	if seen[name] {
		return nil
	}
	seen[name] = true
	config := t.serviceConfig(name)
	for _, v := range config.Volumes {
		if v.Type != types.VolumeTypeTmpfs {
			all = append(all, mount{config: v, owner: name})
		}
	}
	for _, further := range slices.Backward(config.VolumesFrom) {
		if len(all) <= maxEntries {
			all = append(all, t.inheritedMounts(further, seen)...)
		}
	}
	for i := range all {
		all[i].config.ReadOnly = all[i].config.ReadOnly || mode == "ro"
	}
	return all
}
