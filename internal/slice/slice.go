// Package slice names the systemd slices in which a machine runs containers and builds, and says how much memory stays
// outside of them. It must not know who creates the slices, or what runs in them.
package slice

// The names of the units. systemd derives from the names that Parent contains the other two.
const (
	Parent     = "waypoint.slice"
	Containers = "waypoint-containers.slice"
	Builds     = "waypoint-builds.slice"
)

// The control groups of the slices, as paths from the root of a hierarchy.
const (
	ParentPath     = "/" + Parent
	ContainersPath = ParentPath + "/" + Containers
	BuildsPath     = ParentPath + "/" + Builds
)

// Reserve returns how many of a machine's bytes of memory are kept for the kernel and the machine's services.
func Reserve(total uint64) uint64 {
	const base, most = 384 << 20, 4 << 30
	return min(base+total/10, total/2, most)
}
