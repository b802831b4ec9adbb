package edge

import (
	"net/url"
	"path"
	"strings"
	"testing"

	"waypoint/api/hostnamepb"
)

func somePaths() []*hostnamepb.Path {
	return []*hostnamepb.Path{{Path: "/api"}, {Path: "/api-docs"}, {Path: "/api/admin"}}
}

func TestPathsMatchByWholeSegments(t *testing.T) {
	const ambiguous = "ambiguous"
	for sent, want := range map[string]string{
		"/": "", "": "", "*": "", "/apis": "", "/API": "", "/x/api": "", "/api%252Fx": "", "/a//b": "",
		"/api": "/api", "/api/": "/api", "/%61pi/x": "/api", "/api/a%2Fb": "/api", "/api/..x": "/api", "/api/x;y": "/api",
		"/api-docs/x": "/api-docs", "/api/admin/x": "/api/admin", "/api/administer": "/api",
		"/api/../x": ambiguous, "/x/../api": ambiguous, "/./api": ambiguous, "/api/%2E%2e/x": ambiguous, "/api/..%2Fx": ambiguous,
		"/api/..;/x": ambiguous, `/api/..\x`: ambiguous, "/api%2Fx": ambiguous, "//api": ambiguous, "/api//admin": ambiguous,
		"/api/admin;x": ambiguous, "/api/admin%5Cx": ambiguous, "/api/%zz": ambiguous,
	} {
		got, unambiguous := matchPath(somePaths(), sent)
		if !unambiguous {
			got = ambiguous
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", sent, got, want)
		}
	}
}

// An app that decodes and cleans its path finds it where the edge has.
func FuzzMatchPath(f *testing.F) {
	f.Add("/api/a%2F..%2F..%2Fb")
	f.Add("/api//x")
	f.Fuzz(func(t *testing.T, sent string) {
		got, unambiguous := matchPath(somePaths(), sent)
		if !unambiguous || !strings.HasPrefix(sent, "/") {
			return
		}
		decoded, err := url.PathUnescape(sent)
		if want := longest(somePaths(), path.Clean(decoded)); err != nil || got != want {
			t.Errorf("%q leads to %q, and cleaned to %q: %v", sent, got, want, err)
		}
	})
}
