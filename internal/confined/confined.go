// Package confined has the names by which a runner tells the machine service which containers and builds must reach
// neither link-local addresses nor the machines. It must not know how that is decided or enforced.
package confined

const (
	// Label is on each confined container. Its value is Container, Offline or Build.
	Label = "waypoint.confined"
	// Container confines only the container that has the label.
	Container = "container"
	// Offline also keeps the container from everything but its own networks and the servers.
	Offline = "offline"
	// Build also confines the steps of Dockerfiles that start while the container runs. BuildKit gives these steps
	// neither labels nor a network of the caller's choice.
	Build = "build"

	// BuildsFile has a line with the ID of each container for Build that the machine service has prepared for. The file
	// exists if that service has run in this boot.
	BuildsFile = "/run/waypoint-confined-builds"
)
