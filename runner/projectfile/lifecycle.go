package projectfile

import "waypoint/api/deploymentpb"

// Lifecycle says when an app starts, and whether it ends.
type Lifecycle struct {
	Lifetime deploymentpb.Lifetime
}
