package edge

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/hostnamepb"
	"waypoint/fsm/state"
)

// appAt returns the app that serves a path of a host, nil if there is no such path. The empty path is the host itself.
func appAt(host *hostnamepb.Hostname, path string) *apppb.Ref {
	if path == "" {
		return host.GetApp()
	}
	if at := slices.IndexFunc(host.GetPaths(), func(p *hostnamepb.Path) bool { return p.GetPath() == path }); at >= 0 {
		return state.PathEntry(host, host.GetPaths()[at]).GetApp()
	}
	return nil
}

// followPath changes to the route of the request's path, if the host has one for it. It returns a problem if no app may get
// the request.
func (x *exchange) followPath(r *http.Request) *problem {
	if x.route.path != "" { // a Host header with a slash
		x.route = &route{}
		return unknownHost(x.host)
	}
	if len(x.route.paths) == 0 {
		return nil
	}
	path, unambiguous := matchPath(x.route.paths, sentPath(r))
	if !unambiguous {
		return ambiguousPath()
	}
	if path != "" {
		x.host += path
		x.route = x.edge.route(x.host)
	}
	return nil
}

// sentPath returns the path with the client's escapes, as the app gets it.
func sentPath(r *http.Request) string {
	if path, _, _ := strings.Cut(r.RequestURI, "?"); strings.HasPrefix(path, "/") {
		return path
	}
	return r.URL.EscapedPath()
}

// matchPath returns the longest of the sorted paths that is sent, or above it; "" if there is none.
//
// Apps get a path unchanged and read it in different ways: some resolve "..", merge slashes, take "%2F" or "\" for one, or drop
// ";parameters". It is ambiguous if that could lead out of the path or into another one.
func matchPath(paths []*hostnamepb.Path, sent string) (path string, unambiguous bool) {
	var strict, lenient strings.Builder
	for segment := range strings.SplitSeq(strings.TrimPrefix(sent, "/"), "/") {
		segment, err := url.PathUnescape(segment)
		if err != nil {
			return "", false
		}
		strict.WriteString("/" + strings.ReplaceAll(segment, "/", "%2F"))
		for part := range strings.FieldsFuncSeq(segment, func(c rune) bool { return c == '/' || c == '\\' }) {
			switch part, _, _ = strings.Cut(part, ";"); part {
			case ".", "..":
				return "", false
			case "":
			default:
				lenient.WriteString("/" + part)
			}
		}
	}
	path = longest(paths, strict.String())
	return path, path == longest(paths, lenient.String())
}

func longest(sorted []*hostnamepb.Path, path string) string {
	for _, p := range slices.Backward(sorted) {
		if rest, ok := strings.CutPrefix(path, p.GetPath()); ok && (rest == "" || rest[0] == '/') {
			return p.GetPath()
		}
	}
	return ""
}
