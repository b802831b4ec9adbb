package projectpb

import (
	"slices"

	"waypoint/api/deploymentpb"
	"waypoint/api/volumepb"
)

// Volume returns a volume of the project by its name in the project file, or nil.
func (x *Project) Volume(workspace, name string) *deploymentpb.Volume {
	for _, v := range x.GetVolumes() {
		if v.GetWorkspace() == workspace && v.GetName() == name {
			return v
		}
	}
	return nil
}

// BackupsOf returns the backups of such a volume, or nil if it never had any.
func (x *Project) BackupsOf(workspace, name string) *volumepb.Backups {
	for _, b := range x.GetBackups() {
		if b.GetApp().GetWorkspace() == workspace && b.GetSchedule().GetVolume() == name {
			return b
		}
	}
	return nil
}

// LeftOut returns the names of a workspace's volumes that say "backup = false".
func (x *Project) LeftOut(workspace string) (names []string) {
	for _, v := range x.GetLeftOutVolumes() {
		if v.GetWorkspace() == workspace {
			names = append(names, v.GetName())
		}
	}
	return names
}

// LeavesOut reports whether a volume says "backup = false".
func (x *Project) LeavesOut(workspace, name string) bool {
	return slices.Contains(x.LeftOut(workspace), name)
}

// SetLeftOut replaces what LeftOut returns for a workspace.
func (x *Project) SetLeftOut(workspace string, names []string) {
	x.LeftOutVolumes = slices.DeleteFunc(x.LeftOutVolumes, func(v *deploymentpb.Volume) bool {
		return v.GetWorkspace() == workspace
	})
	for _, name := range names {
		x.LeftOutVolumes = append(x.LeftOutVolumes, &deploymentpb.Volume{Workspace: workspace, Name: name})
	}
}
