package docker

import (
	"net/http"
	"regexp"
	"strings"
	"sync"

	"waypoint/runner/plugin"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// testElection loses the answer to the first call of each kind, after the swarm has done what it asks for.
func testElection(b *fixture) {
	req := b.request(b.build(forever, nil), nil)
	forwarded := regexp.MustCompile(`^/v[\d.]+/(services|tasks|nodes|networks/create)`)
	var seen sync.Map
	dockerd.Intercept(b, func(r *http.Response) error {
		if !forwarded.MatchString(r.Request.URL.Path) || strings.HasPrefix(r.Request.UserAgent(), "Docker-Client/") {
			return nil
		}
		if _, again := seen.LoadOrStore(r.Request.Method+r.Request.URL.Path, true); again {
			return nil
		}
		r.StatusCode = http.StatusInternalServerError
		return dockerd.ReplaceBody(r, map[string]string{"message": "rpc error: code = DeadlineExceeded desc = context deadline exceeded"})
	})
	d, _ := b.deploy(req)
	must.NoError(b, Platform{}.Scale(b.Context(), &plugin.ScaleRequest{Deployment: d, Instances: 2, Output: &b.output}))
	b.awaitRunning(d, 2)
	seen.Clear()
	b.destroy(d)
	b.gone()
}
