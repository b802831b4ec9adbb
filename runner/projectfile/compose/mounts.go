package compose

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"

	"waypoint/internal/yamlsize"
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
		case len(all)+len(inherited) > yamlsize.MaxEntries:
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
		if len(all) <= yamlsize.MaxEntries {
			all = append(all, t.inheritedMounts(further, seen)...)
		}
	}
	for i := range all {
		all[i].config.ReadOnly = all[i].config.ReadOnly || mode == "ro"
	}
	return all
}

// parentPath matches a text with "..", unless it begins with an absolute path.
var parentPath = regexp.MustCompile(`^([^/~].*)?\.\.`)

// isTypedWithParent reports whether the Compose files have the source of a bind as a relative path with "..".
func (s *service) isTypedWithParent(v types.ServiceVolumeConfig, where []string) bool {
	if where[0] != "volumes" {
		return false
	}
	// If no item has the target as it is, a variable gives it.
	for _, item := range []string{"@" + v.Target, "@$"} {
		steps := maxSteps
		attribute := []string{"services", s.config.Name, "volumes", item}
		if found := s.files.match(attribute, &steps); found.depth == len(attribute) {
			_, source := child(found.value, "source", &steps)
			return parentPath.MatchString(cmp.Or(source, found.value).Value)
		}
	}
	return false
}

// hasTarget reports whether an item of "volumes" is mounted at a path. The path "$" means any with a variable.
func hasTarget(item *yaml.Node, target string, steps *int) bool {
	fields := strings.Split(item.Value, ":")[1:]
	if _, long := child(item, "target", steps); long != nil {
		fields = []string{long.Value}
	}
	return slices.ContainsFunc(fields, func(field string) bool {
		return path.Clean(field) == path.Clean(target) || (target == "$" && strings.Contains(field, "$"))
	})
}
