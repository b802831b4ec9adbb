package docker

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/dockerfile"
	"waypoint/runner/plugin/registry"
	"waypoint/test/must"
)

func TestRateLimitOfARegistryHasARemedy(t *testing.T) {
	b := newFixture(t)
	limited := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v2/" {
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusTooManyRequests)
			_, _ = io.WriteString(w, `{"errors":[{"code":"TOOMANYREQUESTS","message":"You have reached your pull rate limit."}]}`)
		}
	}))
	defer limited.Close()
	name := limited.Listener.Addr().String() + "/web:1"
	must.NoError(t, os.WriteFile(filepath.Join(b.app.Dir, "Dockerfile"), []byte("FROM "+name), 0o600))

	failures := map[string]error{}
	_, failures["engine"] = b.engine().Images.Provide(t.Context(), reference(b, name), &b.output)
	_, failures["build"] = dockerfile.Builder{}.Build(t.Context(),
		&plugin.BuildRequest{App: b.app, Body: body[dockerfile.Body](nil), Output: &b.output})
	_, failures["runner"] = registry.Pull{}.Build(t.Context(), &plugin.BuildRequest{
		App: b.app, Body: body[registry.PullBody](func(p *registry.PullBody) { p.Image = name }), Output: &b.output,
	})
	for who, err := range failures {
		if err == nil || !strings.Contains(err.Error(), plugin.RateLimitRemedy) {
			t.Errorf("%s: %v\n%s", who, err, b.output.String())
		}
	}
}
