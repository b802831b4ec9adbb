package edge

import (
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"waypoint/api/hostnamepb"
	"waypoint/fsm/state"
)

// entryAt returns where a path of a host leads, nil if there is no such path. The empty path is the host itself.
func entryAt(host *hostnamepb.Hostname, path string) *hostnamepb.Hostname {
	if path == "" {
		return host
	}
	i := slices.IndexFunc(host.GetPaths(), func(p *hostnamepb.Path) bool { return p.GetPath() == path })
	if i < 0 {
		return nil
	}
	return state.PathEntry(host, host.GetPaths()[i])
}

// followPath changes to the route of the request's path, if the host has a route for the path. It returns a problem
// if no app may get the request.
func (x *exchange) followPath(r *http.Request) *problem {
	if x.route.path != "" {
		// The Host header contains a slash, and has selected the route of a path.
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

// matchPath returns the longest of the sorted paths that equals the sent path or is a parent of it. It returns ""
// if no path matches.
//
// Apps get a path unchanged and read it in different ways: some resolve "..", merge slashes, take "%2F" or "\" for
// a slash, or drop ";parameters". The sent path is ambiguous if such a reading could lead out of the matched path
// or into another path.
func matchPath(paths []*hostnamepb.Path, sent string) (path string, unambiguous bool) {
	var strict, lenient strings.Builder
	for segment := range strings.SplitSeq(strings.TrimPrefix(sent, "/"), "/") {
		segment, err := url.PathUnescape(segment)
		if err != nil {
			return "", false
		}
		strict.WriteString("/" + strings.ReplaceAll(segment, "/", "%2F"))
		for part := range strings.FieldsFuncSeq(segment, func(c rune) bool { return c == '/' || c == '\\' }) {
			part, _, _ = strings.Cut(part, ";")
			switch part {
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
		rest, hasPrefix := strings.CutPrefix(path, p.GetPath())
		if hasPrefix && (rest == "" || rest[0] == '/') {
			return p.GetPath()
		}
	}
	return ""
}

// harmlessPath matches decoded paths without the characters that some app decodes again, drops, or reads as a dot or
// a separator.
var harmlessPath = regexp.MustCompile(`^[\pL\pN/_.~@:+,=!$&'()\[\] -]*$`)

// matchException returns the exception that equals the sent path or is a parent of it, or "". The client must spell the
// exception exactly, and no reading of the rest may lead out of it.
func matchException(exceptions []string, sent string) string {
	for _, exception := range exceptions {
		if sent != exception && !strings.HasPrefix(sent, exception+"/") {
			continue
		}
		decoded, err := url.PathUnescape(sent)
		if err == nil && harmlessPath.MatchString(decoded) && !strings.Contains(decoded, "..") {
			return exception
		}
	}
	return ""
}
