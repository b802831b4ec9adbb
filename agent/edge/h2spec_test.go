package edge

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/summerwind/h2spec/config"
	"github.com/summerwind/h2spec/generic"
	"github.com/summerwind/h2spec/hpack"
	"github.com/summerwind/h2spec/http2"
	"github.com/summerwind/h2spec/spec"

	"waypoint/test/must"
)

// TestHTTP2Conformance runs the cases of h2spec, without TLS.
func TestHTTP2Conformance(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	c := serving(t, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		_, _ = io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, "a page that is longer than the smallest windows")
	})
	addr, err := net.ResolveTCPAddr("tcp", c.addr)
	must.NoError(t, err)
	// It knows only the address that it connects to.
	route := c.edge.route("web.localhost")
	c.edge.mu.Lock()
	c.edge.routes[addr.IP.String()] = route
	c.edge.mu.Unlock()
	cfg := &config.Config{Host: addr.IP.String(), Port: addr.Port, Path: "/", Timeout: limit, MaxHeaderLen: 4000}
	omitted := []string{
		"http2/3.5/2",                        // the port also speaks HTTP/1.1, and answers a wrong preface in that
		"http2/4.2/3",                        // net/http allows larger frames than this one
		"http2/6.5.3/1",                      // net/http refuses a setting that is repeated in one frame
		"http2/8.1.2.2/1", "http2/8.1.2.2/2", // net/http refuses headers of HTTP/1.1 with status 400, not with a reset
	}
	var run func(*spec.TestGroup)
	run = func(group *spec.TestGroup) {
		for i, tc := range group.Tests {
			id := fmt.Sprintf("%s/%d", group.ID(), i+1)
			if group.Strict || slices.Contains(omitted, id) {
				continue
			}
			conn, err := spec.Dial(cfg)
			must.NoError(t, err)
			if err := tc.Run(cfg, conn); err != nil {
				t.Errorf("%s, %s: %v", id, tc.Desc, err)
			}
			conn.Close()
		}
		for _, inner := range group.Groups {
			run(inner)
		}
	}
	for _, group := range []*spec.TestGroup{generic.Spec(), http2.Spec(), hpack.Spec()} {
		run(group)
	}
	if requests.Load() == 0 {
		t.Error("no request has reached the app")
	}
}
