package handover

import (
	"slices"

	"waypoint/api/copiespb"
)

// Group returns the volumes that move together with v, including v, in the order of the list. The list must have the
// volumes of v's workspace. A volume that is being filled or removed is in no group.
//
// The volumes with the same home are one group, except for those that would only hold the others back. A volume that no
// app needs is a group of its own. So are the volumes of apps that cannot leave their machine.
func (w World) Group(volumes []*copiespb.Volume, v *copiespb.Volume) []*copiespb.Volume {
	all := neighbors(volumes, v)
	if w.BeforeVersion6 || len(all) == 0 {
		return all
	}
	pinned := w.pinned(all)
	staysApart := func(v *copiespb.Volume) bool { return !w.isNeeded(v) || includes(pinned, v) }
	if staysApart(v) {
		return w.linked(all, func(other *copiespb.Volume) bool { return other.GetId() == v.GetId() })
	}
	return slices.DeleteFunc(all, staysApart)
}

// IsPinned reports whether a volume stays on its machine, even if that machine is lost, because the volume or other data
// of its apps is only there. The list must have the volumes of v's workspace, including v.
func (w World) IsPinned(volumes []*copiespb.Volume, v *copiespb.Volume) bool {
	return includes(w.pinned(neighbors(volumes, v)), v)
}

// neighbors returns the volumes that can be in a group with v.
func neighbors(volumes []*copiespb.Volume, v *copiespb.Volume) []*copiespb.Volume {
	movable := func(v *copiespb.Volume) bool { return v.GetFill() == nil && !v.GetRemoved() }
	if !movable(v) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(volumes), func(other *copiespb.Volume) bool {
		sameProject := other.GetProjectGeneration() == v.GetProjectGeneration()
		return !movable(other) || !sameProject || Home(other) != Home(v)
	})
}

func (w World) isNeeded(v *copiespb.Volume) bool {
	return slices.ContainsFunc(w.Needs, func(ids []string) bool { return slices.Contains(ids, v.GetId()) })
}

// pinned returns those of the neighbors for which IsPinned holds.
func (w World) pinned(neighbors []*copiespb.Volume) []*copiespb.Volume {
	return w.linked(neighbors, func(v *copiespb.Volume) bool {
		return v.GetOptions().GetCopies() == 1 || w.TiedBy[v.GetId()] != ""
	})
}

// linked returns the volumes that match, and all that must be on the same machine because apps mount them together.
func (w World) linked(volumes []*copiespb.Volume, matches func(*copiespb.Volume) bool) []*copiespb.Volume {
	found := map[string]bool{}
	for _, v := range volumes {
		if matches(v) {
			found[v.GetId()] = true
		}
	}
	isFound := func(id string) bool { return found[id] }
	for before := 0; before < len(found); {
		before = len(found)
		for _, ids := range w.Needs {
			if !slices.ContainsFunc(ids, isFound) {
				continue
			}
			for _, id := range ids {
				found[id] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(volumes), func(v *copiespb.Volume) bool { return !isFound(v.GetId()) })
}

// joinable returns the volumes of a workspace whose machine a new volume may share. A volume that has stayed behind on
// a machine that is down or being emptied is not among them.
func (w World) joinable(volumes []*copiespb.Volume) []*copiespb.Volume {
	if w.BeforeVersion6 {
		return volumes
	}
	movable := slices.DeleteFunc(slices.Clone(volumes), func(v *copiespb.Volume) bool {
		return !w.isNeeded(v) || w.IsPinned(volumes, v)
	})
	if len(movable) > 0 {
		return movable
	}
	return slices.DeleteFunc(slices.Clone(volumes), func(v *copiespb.Volume) bool {
		return w.Down(v, Home(v)) || w.machine(Home(v)).Emptied || Broken(v)
	})
}

func includes(volumes []*copiespb.Volume, v *copiespb.Volume) bool {
	return slices.ContainsFunc(volumes, func(other *copiespb.Volume) bool { return other.GetId() == v.GetId() })
}
