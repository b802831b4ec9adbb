package docker

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/moby/moby/client"
)

func TestContainersAfterAnInterruptedDeploy(t *testing.T) { testInterrupted(t) }

// testInterrupted deploys with engines that fail after each of the changes that make a deployment.
func testInterrupted(t *testing.T) {
	image := newFixture(t).build(forever, nil)
	for changes := 0; ; changes++ {
		b := newFixture(t)
		req := b.request(image, nil)
		d := b.deployment(req)
		err := withFailingEngine(t, changes, func() error {
			_, err := Platform{}.Deploy(t.Context(), req)
			return err
		})
		b.destroy(d)
		b.gone()
		if err == nil {
			if changes < 3 {
				t.Errorf("only %d changes made a deployment", changes)
			}
			return
		}
	}
}

// withFailingEngine calls fn with an engine that cannot be reached any more after so many changes.
func withFailingEngine(t *testing.T, changes int, fn func() error) error {
	t.Helper()
	real := os.Getenv(client.EnvOverrideHost)
	network, address, _ := strings.Cut(real, "://")
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "engine" },
		Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, network, address)
		}},
	}
	var left atomic.Int64
	left.Store(int64(changes))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead && left.Add(-1) < 0 || left.Load() < 0 {
			panic(http.ErrAbortHandler)
		}
		proxy.ServeHTTP(w, r)
	}))
	defer server.Close()
	t.Setenv(client.EnvOverrideHost, "tcp://"+strings.TrimPrefix(server.URL, "http://"))
	defer os.Setenv(client.EnvOverrideHost, real)
	return fn()
}
