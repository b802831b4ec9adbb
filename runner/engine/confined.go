package engine

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"waypoint/internal/allowance"
	"waypoint/internal/confined"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/image"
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

// WithInstanceConfinement is WithConfinement for the containers of deployments and databases. Unlike builds, these are
// offline if their app is.
func WithInstanceConfinement(app plugin.App, labels map[string]string) map[string]string {
	all := WithConfinement(app, labels)
	if app.Offline {
		all[confined.Label] = confined.Offline
	}
	return all
}

// OfflineNameserver returns the name server for offline containers. Without one, the engine may forward their queries
// from the machine's own network, past the firewall. This one is inside the container, so lookups fail at once.
func OfflineNameserver() netip.Addr { return netip.AddrFrom4([4]byte{127, 0, 0, 1}) }

// IsConfined reports whether a container with these labels must stay away from the machines.
func IsConfined(labels map[string]string) bool { return labels[confined.Label] != "" }

// AdmitLabels refuses the labels that runners act on, if the app's job is confined. It is also for the labels of an
// image, because containers inherit them. With such labels, a relay or a builder could pose as another workspace's app.
func AdmitLabels(app plugin.App, labels map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		if name == LabelTask || (strings.HasPrefix(name, "waypoint.") && name != image.BuildLabel) {
			return app.Require(allowance.RunnerUser, "the label "+name+", which runners act on")
		}
	}
	return nil
}
