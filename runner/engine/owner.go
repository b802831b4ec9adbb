package engine

import (
	"fmt"
	"slices"
	"strings"

	"waypoint/runner/plugin"
)

// Owner is the workspace that a volume, network, container or service belongs to. Names cannot tell that: project "shop"
// with workspace "api-test" gives its objects the same names as project "shop-api" with workspace "test".
type Owner struct{ Project, Workspace string }

// OwnerOf returns the owner in the labels of an object. It is zero for what users have made, and for the volumes of
// release 0.1.
func OwnerOf(labels map[string]string) Owner {
	return Owner{Project: labels[LabelProject], Workspace: labels[LabelWorkspace]}
}

// IsZero reports whether the labels name no owner.
func (o Owner) IsZero() bool { return o.Project == "" }

// Is reports whether the owner is the workspace of an app.
func (o Owner) Is(app plugin.App) bool { return o == Owner{app.Project, app.Workspace} }

func (o Owner) String() string {
	return fmt.Sprintf("project %s in workspace %s", o.Project, o.Workspace)
}

// BackupCacheVolume is the name of the volume with the cache that all backups of a machine share.
const BackupCacheVolume = "waypoint-backup-cache"

// IsInternalVolume reports whether Waypoint keeps a volume for itself: for its programs, sockets and caches, for a
// database, or as the way to a volume with copies. The labels are nil if the volume does not exist here.
func IsInternalVolume(name string, labels map[string]string) bool {
	hasLabel := func(label string) bool { return labels[label] != "" }
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	// Only the volumes of projects have an underscore, and a project can be named like one of the prefixes.
	isOfProgram := !strings.Contains(name, "_") &&
		slices.ContainsFunc([]string{"waypoint-entrypoint-", "waypoint-pack-"}, hasPrefix)
	return isOfProgram || strings.HasSuffix(name, companionSuffix) ||
		slices.Contains([]string{socketsVolume, serversVolume, BackupCacheVolume}, name) ||
		slices.ContainsFunc([]string{LabelCopies, LabelRelay, LabelDatabase}, hasLabel)
}
