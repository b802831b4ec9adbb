package engine

import (
	"maps"

	"waypoint/internal/allowance"
	"waypoint/internal/confined"
	"waypoint/runner/plugin"
)

// WithConfinement returns the labels for a container of an app. If the app's job must stay away from the machines, they
// include the label by which the machine service knows that.
func WithConfinement(app plugin.App, labels map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, labels)
	if app.Forbids(allowance.MachineAddresses) {
		all[confined.Label] = confined.Container
	}
	return all
}

// IsConfined reports whether a container with these labels must stay away from the machines.
func IsConfined(labels map[string]string) bool { return labels[confined.Label] != "" }
