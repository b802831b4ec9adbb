package engine

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/moby/moby/client"

	"waypoint/runner/plugin"
)

// These labels say what a container, service, network or volume belongs to. Objects are found by their labels,
// whichever runner has created them.
const (
	LabelProject    = "waypoint.project"
	LabelApp        = "waypoint.app"
	LabelWorkspace  = "waypoint.workspace"
	LabelDeployment = "waypoint.deployment" // the ID of the deployment
	LabelDatabase   = "waypoint.database"   // the ID of the database
	LabelVersion    = "waypoint.version"    // the sequence number of the deployment
	LabelInstance   = "waypoint.instance"   // the number of a container in its deployment, from 1
	LabelReplicas   = "waypoint.replicas"   // how many instances a service has while it is not stopped
	LabelSettings   = "waypoint.settings"   // a digest of the settings, which shows whether they have changed
	LabelExclusive  = "waypoint.exclusive"  // what only one deployment can use at a time: "volume data,port 8080"
	LabelMoving     = "waypoint.moving"     // "true" while a service's instances move: see Service.Restrict
	LabelDisposable = "waypoint.disposable" // the paths whose files the app may lose, one in each line
	LabelNames      = "waypoint.names"      // "true" if the entrypoint corrects the names of other apps in /etc/hosts

	// OnlyOwnNames is the value of LabelNames if the entrypoint writes only its app's own names, or configuration files.
	OnlyOwnNames = "own"

	// LabelTask is set by the swarm on the containers of its services.
	LabelTask = "com.docker.swarm.task.id"

	// LabelDrained is on the node of a drained machine. It has the availability that the node gets back.
	LabelDrained = "waypoint.drained"
	// LabelLost is "true" on the node of a lost machine, until the swarm counts that node as down. On that of an
	// impaired machine, it stays until the machine resumes.
	LabelLost = "waypoint.lost"
)

// WorkspaceLabels returns the labels of what the apps of a project share in a workspace, such as their network.
func WorkspaceLabels(app plugin.App) map[string]string {
	return map[string]string{LabelProject: app.Project, LabelWorkspace: app.Workspace}
}

// AppLabels returns the labels of everything that belongs to an app in a workspace.
func AppLabels(app plugin.App) map[string]string {
	return map[string]string{LabelProject: app.Project, LabelApp: app.Name, LabelWorkspace: app.Workspace}
}

// FirstCommon returns the first item that two lists in the form of LabelExclusive have in common, or "".
func FirstCommon(a, b string) string {
	other := strings.Split(b, ",")
	for item := range strings.SplitSeq(a, ",") {
		if item != "" && slices.Contains(other, item) {
			return item
		}
	}
	return ""
}

// WithLabels returns the filter for objects that have all of these labels.
func WithLabels(labels map[string]string) client.Filters {
	filters := client.Filters{}
	for name, value := range labels {
		filters.Add("label", name+"="+value)
	}
	return filters
}

// ObjectName joins parts to a name that engines accept for containers, networks and volumes.
func ObjectName(parts ...string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case 'a' <= r && r <= 'z', 'A' <= r && r <= 'Z', '0' <= r && r <= '9', strings.ContainsRune("_.-", r):
			return r
		}
		return '-'
	}, strings.Join(parts, "-"))
}

const maxSwarmName = 63

// SwarmName turns a result of ObjectName into a name that swarms accept too. The end of a name that is too long is
// replaced by a hash.
func SwarmName(name string) string {
	name = strings.ReplaceAll(name, ".", "-")
	if len(name) <= maxSwarmName {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	end := "-" + hex.EncodeToString(sum[:4])
	return name[:maxSwarmName-len(end)] + end
}
