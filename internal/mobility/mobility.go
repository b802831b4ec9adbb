// Package mobility decides whether an app can go on without its machine. "waypoint init" asks that about a project file,
// and "waypoint machine check" about a deployment.
//
// It must not know where the facts come from, nor which machines are up.
package mobility

// Platform says what runs an app, as far as that decides whether the app can move to another machine.
type Platform int

// The values of Platform.
const (
	// Swarm is a service of the swarm that can run on any machine.
	Swarm Platform = iota
	// Pinned is a service of the swarm that must run on the machine with its volumes or directories.
	Pinned
	// OnCopies is a service of the swarm that runs on the writer of its volumes with copies, and moves with them.
	OnCopies
	// Containers are plain containers on one machine.
	Containers
	// Processes are those of the platform "local".
	Processes
)

// Moves reports whether another machine can run the app if its own is lost.
func (p Platform) Moves() bool { return p == Swarm || p == OnCopies }

// Facts describe how an app runs, and what it mounts. It makes no difference whether a mount is read-only.
type Facts struct {
	Processes  bool // it runs without containers
	Standalone bool // its containers are outside of the swarm
	Copies     bool // it mounts a volume with copies
	Tied       bool // it mounts a volume or a path that only one machine has
	// MachinePaths is true if it mounts anything of its machine, even what each machine has, such as /etc/localtime.
	MachinePaths bool
}

// Of returns the platform of an app.
func Of(app Facts) Platform {
	switch {
	case app.Processes:
		return Processes
	case app.Standalone:
		return Containers
	case app.Copies && !app.Tied:
		return OnCopies
	case app.Tied || app.MachinePaths:
		return Pinned
	}
	return Swarm
}
