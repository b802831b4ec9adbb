package engine

import (
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"waypoint/runner/plugin"
)

const (
	// RestartDelay is how long the swarm waits before it replaces a task that has ended. A swarm has no backoff.
	RestartDelay = 2 * time.Second
	// FailoverDelay takes its place if the entrypoint restarts the app, so that a task ends mostly with its machine. The
	// swarm needs about as long to create the next container.
	FailoverDelay = time.Second
	// MachineVariable gives a task the name of its machine. The swarm fills in the template for each task.
	MachineVariable = plugin.EnvMachine + "={{.Node.Hostname}}"

	// nodeConstraint begins the placement constraint of a service that must run on one node.
	nodeConstraint = "node.id=="
)

// PinnedTo returns the placement constraints with which a service runs only on the node with this ID.
func PinnedTo(node string) []string { return []string{nodeConstraint + node} }

// EscapeTemplates escapes what the swarm would take for templates in the values of variables.
func EscapeTemplates(env []string) []string {
	escaped := slices.Clone(env)
	for i, entry := range escaped {
		escaped[i] = strings.ReplaceAll(entry, "{{", `{{"{{"}}`)
	}
	return escaped
}

// VolumeMissing is an option that no volume driver knows. An engine ignores the options of a volume that it has, and
// refuses to create a volume with this option. Users read the text in the error of the task.
const VolumeMissing = "the volume is missing, and Waypoint starts nothing on an empty one"

// WithDriverOptions returns the mount of a volume with options for its driver. Before it starts a task, an engine
// creates the volumes that have such options, in the order of the mounts.
func WithDriverOptions(m mount.Mount, options map[string]string) mount.Mount {
	own := mount.VolumeOptions{}
	if m.VolumeOptions != nil {
		own = *m.VolumeOptions
	}
	own.DriverConfig = &mount.Driver{Options: options}
	m.VolumeOptions = &own
	return m
}

// RequireVolume returns a mount with which a task fails if its volume is missing. Otherwise the swarm would create an
// empty volume, also when it restarts the task by itself. The mount of a volume with copies is such a mount already.
func RequireVolume(m mount.Mount) mount.Mount {
	if id, _ := CopiesOf(m); m.Type != mount.TypeVolume || id != "" || isForEntrypoint(m) {
		return m
	}
	return WithDriverOptions(m, map[string]string{VolumeMissing: ""})
}

// RequireVolumes applies RequireVolume to all mounts of a service.
func RequireVolumes(spec *swarm.ServiceSpec) {
	c := spec.TaskTemplate.ContainerSpec
	for at, m := range c.Mounts {
		c.Mounts[at] = RequireVolume(m)
	}
}
