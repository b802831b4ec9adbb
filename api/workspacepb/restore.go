package workspacepb

import "waypoint/api/deploymentpb"

// Volume returns the volume that the workspace has under a name, or nil.
func (x *GetWorkResponse) Volume(name string) *deploymentpb.Volume {
	for _, v := range x.GetVolumes() {
		if v.GetName() == name {
			return v
		}
	}
	return nil
}
