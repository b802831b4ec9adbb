// Package allowance names the kinds of power over a machine that the apps of a project get only from an admin.
//
// It must not know where allowances are stored, nor which settings of a platform need them.
package allowance

import (
	"fmt"
	"slices"
	"strings"
)

// These are the names of the allowances. They are stored, and users type them.
const (
	Capabilities = "capabilities"
	Devices      = "devices"
	DockerSocket = "docker-socket"
	HostNetwork  = "host-network"
	Privileged   = "privileged"
)

// All returns the sorted names of all allowances.
func All() []string { return []string{Capabilities, Devices, DockerSocket, HostNetwork, Privileged} }

// Check returns an error for the first name that is not that of an allowance.
func Check(names []string) error {
	for _, name := range names {
		if !slices.Contains(All(), name) {
			return fmt.Errorf("there is no allowance %q: choose from %s", name, strings.Join(All(), ", "))
		}
	}
	return nil
}

// Missing returns the needed allowances that are not among the granted ones, sorted and each once.
func Missing(needed, granted []string) []string {
	isGranted := func(name string) bool { return slices.Contains(granted, name) }
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(needed))), isGranted)
}

// Remedy tells users how a project gets allowances.
func Remedy(project string, names []string) string {
	return fmt.Sprintf(`an admin can allow that with "waypoint project allow -project=%s %s"`,
		project, strings.Join(names, " "))
}
