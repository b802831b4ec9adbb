package kubernetes

import (
	"fmt"
	"strings"

	"waypoint/runner/plugin"
)

const (
	// labelDeployment is the ID of the deployment that pods belong to. Services select by it.
	labelDeployment = "waypoint/deployment"
	// annotationApp says to which app a Service or an Ingress belongs: PROJECT/APP/WORKSPACE.
	annotationApp = "waypoint/app"

	// maxLabel is the most bytes that the value of a label, or the name of a Service, may have.
	maxLabel = 63
	// maxSlug is how many bytes of an app's name are used in the names of pods, which must not exceed maxLabel either.
	maxSlug = 24
)

// objectName returns the name of a deployment's objects, such as "web-v3-7k2m9qx4td".
func objectName(d *plugin.Deployment) string {
	id := strings.ToLower(d.ID)
	return fmt.Sprintf("%s-v%d-%s", slug(d.App.Name, maxSlug), d.Sequence, id[max(0, len(id)-10):])
}

// serviceName returns the name of an app's Service and Ingress. Others find the app by it.
func serviceName(app plugin.App) string {
	if app.Workspace == "" || app.Workspace == "default" {
		return slug(app.Name, maxLabel)
	}
	return slug(app.Name+"-"+app.Workspace, maxLabel)
}

// slug returns a name with only the characters that all names in Kubernetes can have.
func slug(name string, limit int) string {
	name = strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' {
			return r
		}
		return '-'
	}, strings.ToLower(name))
	name = strings.Trim(name, "-")
	if name == "" || name[0] <= '9' {
		// The name of a Service must begin with a letter.
		name = "app-" + name
	}
	return strings.Trim(name[:min(len(name), limit)], "-")
}

// selector returns the labels by which the pods of a deployment are found.
func selector(deployment string) map[string]string {
	return map[string]string{labelDeployment: deployment}
}

// labels returns the labels of a deployment's objects that tools for Kubernetes know.
func labels(app plugin.App, sequence uint64) map[string]string {
	return map[string]string{
		"app.kubernetes.io/name":       slug(app.Name, maxLabel),
		"app.kubernetes.io/part-of":    slug(app.Project, maxLabel),
		"app.kubernetes.io/version":    fmt.Sprintf("v%d", sequence),
		"app.kubernetes.io/managed-by": "waypoint",
	}
}

// owner returns the value of annotationApp.
func owner(app plugin.App) string { return app.Project + "/" + app.Name + "/" + app.Workspace }
