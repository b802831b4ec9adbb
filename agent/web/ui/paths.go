package ui

import (
	"net/url"
	"strings"

	"waypoint/api/apppb"
)

// inWorkspace joins the elements of a path, and adds the workspace unless it is the default one.
func inWorkspace(workspace string, elements ...string) string {
	path := strings.Join(elements, "/")
	if workspace == "" || workspace == defaultWorkspace {
		return path
	}
	return withQuery(path, "workspace", workspace)
}

// projectPath returns the path of a project's page for the workspace of ref. It names even the default workspace,
// because the page otherwise chooses one that has parts.
func projectPath(ref *apppb.Ref) string {
	return withQuery("/p/"+url.PathEscape(ref.GetProject()), "workspace", ref.GetWorkspace())
}

// projectFormPath returns the path of a project's form, such as "deploy", for the workspace of ref.
func projectFormPath(ref *apppb.Ref, form string) string {
	return inWorkspace(ref.GetWorkspace(), "/projects", url.PathEscape(ref.GetProject()), form)
}

// partPath returns the path of the page of an "app", a "database" or a "volume", or of a page below it. Anything else
// is on the page of the cluster.
func partPath(kind string, ref *apppb.Ref, below ...string) string {
	project, name := url.PathEscape(ref.GetProject()), url.PathEscape(ref.GetApp())
	var elements []string
	switch kind {
	case "app":
		elements = []string{"/p", project, name}
	case "database", "volume":
		elements = []string{"/data", project, kind, name}
	default:
		return "/cluster"
	}
	return inWorkspace(ref.GetWorkspace(), append(elements, below...)...)
}

func appPath(ref *apppb.Ref, below ...string) string { return partPath("app", ref, below...) }

func machinePath(name string) string { return "/machines/" + url.PathEscape(name) }

// withQuery adds names and values to the query of an address.
func withQuery(path string, pairs ...string) string {
	query := url.Values{}
	for i := 0; i+1 < len(pairs); i += 2 {
		query.Set(pairs[i], pairs[i+1])
	}
	if strings.Contains(path, "?") {
		return path + "&" + query.Encode()
	}
	return path + "?" + query.Encode()
}
