package lifecycle

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/versionpb"
)

// Worse returns what has got worse between two looks at a cluster's apps and problems, or "". It leaves out the
// workspaces that were deployed meanwhile, because their trouble is more likely their own.
func Worse(before, now *Cluster) string {
	for _, app := range now.Apps {
		was := before.app(app.GetApp())
		if was.GetHealthy() && !app.GetHealthy() && isUntouched(before, now, app.GetApp()) {
			return "app " + path(app.GetApp()) + " has " + app.GetSummary()
		}
	}

	// The servers may run an earlier release, so these are the stable names that the manual gives.
	kinds := []string{"site-failing", "app-restarting", "volume-stopped", "volume-alone", "volume-behind", "server-behind"}
	for _, p := range now.Problems {
		isNew := !slices.ContainsFunc(before.Problems, func(old *deploymentpb.Problem) bool { return old.GetKey() == p.GetKey() })
		ref := p.GetSubject().GetApp()
		if isNew && slices.Contains(kinds, p.GetKind()) && (ref.GetProject() == "" || isUntouched(before, now, ref)) {
			return strings.TrimSuffix(p.GetTitle()+": "+p.GetDetail(), ": ")
		}
	}
	return ""
}

// Crashed returns the name of a server that runs a build, and has started again between two looks, or "".
func Crashed(before, now *Cluster, build *versionpb.Build) string {
	for _, m := range now.Members {
		was := before.Member(m.GetNode().GetName()).GetNode()
		if SameBuild(was.GetBuild(), build) && was.GetBootId() != m.GetNode().GetBootId() {
			return was.GetName()
		}
	}
	return ""
}

// isUntouched reports whether all apps of a workspace have the deployments that they had before, and none sleeps.
func isUntouched(before, now *Cluster, workspace *apppb.Ref) bool {
	hasApps := false
	for _, app := range now.Apps {
		if app.GetApp().GetProject() != workspace.GetProject() || app.GetApp().GetWorkspace() != workspace.GetWorkspace() {
			continue
		}
		was := before.app(app.GetApp())
		isSame := was != nil && was.GetDeployment().GetId() == app.GetDeployment().GetId() && was.GetBuild().GetId() == app.GetBuild().GetId()
		if !isSame || was.GetAsleep() || app.GetAsleep() {
			return false
		}
		hasApps = true
	}
	return hasApps
}

// app returns the status of an app, or nil.
func (c *Cluster) app(ref *apppb.Ref) *deploymentpb.AppStatus {
	for _, app := range c.Apps {
		if proto.Equal(app.GetApp(), ref) {
			return app
		}
	}
	return nil
}

// Serves reports whether an app still runs the deployment that it had before, and should answer visitors.
func Serves(before, now *Cluster, ref *apppb.Ref) bool {
	return now.app(ref).GetSite().GetMaintenanceSince() == nil && isUntouched(before, now, ref)
}
