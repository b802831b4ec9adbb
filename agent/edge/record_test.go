package edge

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"waypoint/api/commandpb"
	"waypoint/api/logspb"
	"waypoint/api/nodepb"
	"waypoint/internal/wait"
)

// logged waits until the edge has logged n requests for a deployment, and returns them.
func (c *cluster) logged(deployment string, n int) []*logspb.Request {
	c.t.Helper()
	var all []*logspb.Request
	wait.For(c.t, limit, fmt.Sprint(n, " requests in the log"), func() bool { // they are logged after the answer
		all = nil
		err := c.edge.Logs(c.t.Context(), &nodepb.LogsRequest{DeploymentId: deployment}, func(r *nodepb.LogsResponse) error {
			for _, line := range r.GetBatch().GetLines() {
				all = append(all, line.GetRequest())
			}
			return nil
		})
		return err == nil && len(all) >= n
	})
	return all
}

// metrics returns the samples about URLs.
func (c *cluster) metrics() string {
	registry := prometheus.NewRegistry()
	registry.MustRegister(c.edge.Metrics())
	w := httptest.NewRecorder()
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
	return w.Body.String()
}

func TestRequestsAreLogged(t *testing.T) {
	c := serving(t, func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusTeapot)
		_, _ = io.WriteString(w, "short and stout")
	})
	c.get("http://web.localhost/a%0Ab%1b/%C3%BC?token=secret")
	c.do("PROPFINDPROPFINDPROPFIND", "http://web--v1.localhost/"+strings.Repeat("x", 2*maxPath), "x")
	got := c.logged("d1", 2)
	first := got[0]
	if first.GetDurationNs() <= 0 {
		t.Errorf("the duration is %d", first.GetDurationNs())
	}
	first.DurationNs = 0
	want := &logspb.Request{Method: "GET", Host: "web.localhost", Path: "/a%0Ab%1b/%C3%BC", Status: 418, Bytes: 15, Client: "127.0.0.1", InstanceId: "i1"}
	if first.String() != want.String() {
		t.Errorf("logged %v, want %v", first, want)
	}
	if second := got[1]; len(second.GetMethod()) != maxMethod || len(second.GetPath()) != maxPath || second.GetHost() != "web--v1.localhost" {
		t.Errorf("logged %v", second)
	}
}

func TestRequestsWithoutAnAnswerAreLogged(t *testing.T) {
	entered := make(chan struct{})
	c := serving(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/broken" {
			panic(http.ErrAbortHandler)
		}
		close(entered)
		<-r.Context().Done()
	})
	c.do(http.MethodPost, "http://web.localhost/broken", "")
	if got := c.logged("d1", 1)[0]; got.GetStatus() != http.StatusBadGateway || got.GetFailure() != noAnswer || got.GetInstanceId() != "i1" {
		t.Errorf("logged %v", got)
	}
	ctx, leave := context.WithCancel(t.Context())
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://web.localhost/slow", nil)
	go func() { <-entered; leave() }()
	if answer, err := c.client().Do(request); err == nil {
		answer.Body.Close()
		t.Error("the client has an answer")
	}
	if got := c.logged("d1", 2)[1]; got.GetStatus() != 0 || got.GetFailure() != "" || got.GetPath() != "/slow" {
		t.Errorf("logged %v", got)
	}
	got := c.metrics()
	for _, want := range []string{
		`waypoint_url_requests_total{app="web",code="5xx",project="shop",workspace="default"} 1`,
		`waypoint_url_requests_total{app="web",code="none",project="shop",workspace="default"} 1`,
		`waypoint_url_failures_total{app="web",project="shop",reason="no_answer",workspace="default"} 1`,
		`waypoint_url_latency_seconds_count{app="web",project="shop",workspace="default"} 1`,
	} {
		if !strings.Contains(got, want+"\n") {
			t.Errorf("%s is missing in\n%s", want, got)
		}
	}
}

// With HTTP/2, a client can send a method that is not even text. Readers of the log get all
// requests in messages, which must be text.
func TestOnlyTheAppsOwnCredentialsCount(t *testing.T) {
	for line, want := range map[string]bool{
		"Accept: */*":                               false,
		"Cookie: waypoint_access=x":                 false,
		"Cookie: waypoint_access=x; session=y":      true,
		"Cookie: __Host-waypoint-login=x; theme=no": true,
		"Authorization: Bearer x":                   true,
	} {
		name, value, _ := strings.Cut(line, ": ")
		if got := hasCredentials(&http.Request{Header: http.Header{name: {value}}}); got != want {
			t.Errorf("%s: got %t", line, got)
		}
	}
}

func TestMethodsInTheLogAreText(t *testing.T) {
	c := serving(t, says("here"))
	request := httptest.NewRequest(http.MethodGet, "http://web.localhost/", nil)
	request.Method = "G\xff"
	c.edge.serve(httptest.NewRecorder(), request)
	if got := c.logged("d1", 1)[0].GetMethod(); got != "G?" {
		t.Errorf("the method is %q", got)
	}
}

func TestClientsAreThoseBeforeTrustedProxies(t *testing.T) {
	e := New(Config{Logger: newCluster(t, nil).Logger, Proxies: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}})
	for _, tt := range []struct{ remote, forwarded, want string }{
		{"192.0.2.7:1234", "", "192.0.2.7"},
		{"[::ffff:192.0.2.7]:1234", "", "192.0.2.7"},
		{"192.0.2.7:1234", "198.51.100.1", "192.0.2.7"},
		{"10.0.0.1:1234", "", "10.0.0.1"},
		{"10.0.0.1:1234", "forged, 192.0.2.7", "192.0.2.7"},
		{"10.0.0.1:1234", "198.51.100.1, 192.0.2.7, 10.0.0.2", "192.0.2.7"},
		{"10.0.0.1:1234", "fe80::1%\x1b[2J", "fe80::1"},
		{"10.0.0.1:1234", "unknown", "10.0.0.1"},
	} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.RemoteAddr = tt.remote
		if tt.forwarded != "" {
			r.Header.Set("X-Forwarded-For", tt.forwarded)
		}
		if got, _ := e.clientAddr(r); got.String() != tt.want {
			t.Errorf("%s with %q: %s, want %s", tt.remote, tt.forwarded, got, tt.want)
		}
	}
}

func TestMetricsOfDestroyedAppsVanish(t *testing.T) {
	c := serving(t, says("here"))
	c.get("http://web.localhost/")
	c.logged("d1", 1)
	c.edge.forget()
	if got := c.metrics(); !strings.Contains(got, `code="2xx",project="shop",workspace="default"} 1`) || len(c.logged("d1", 1)) != 1 {
		t.Errorf("the request is forgotten:\n%s", got)
	}
	c.Do(&commandpb.Command_DeploymentDestroy{DeploymentDestroy: &commandpb.DeploymentDestroy{Id: "d1"}})
	c.edge.forget()
	if got := c.metrics(); strings.Contains(got, "shop") {
		t.Errorf("the app is still there:\n%s", got)
	}
}

func TestManyAppsShareMetrics(t *testing.T) {
	m := newMetrics()
	one, other := m.add(web, maxMeasured), m.add(nil, maxMeasured+1)
	if m.add(web, maxMeasured-1) == one || one != other {
		t.Error("the limit does not hold")
	}
}

// Clients that have a connection when the edge stops see the end of it with an answer.
func TestClientsLeaveAnEdgeThatStops(t *testing.T) {
	c := serving(t, says("here"))
	for name, client := range map[string]*http.Client{"HTTP/1": c.client(), "HTTP/2": c.http2Client()} {
		post := func() *http.Response {
			t.Helper()
			answer, err := client.Post("http://web.localhost/", "text/plain", strings.NewReader("x"))
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			defer answer.Body.Close()
			if text, err := io.ReadAll(answer.Body); string(text) != "here" || err != nil {
				t.Errorf("%s: %q %v", name, text, err)
			}
			return answer
		}
		c.edge.leaving.Store(false)
		post()
		wait.For(t, limit, "the connection to be idle", func() bool { return c.edge.clients.Len() == 1 })
		c.edge.leaving.Store(true)
		if answer := post(); answer.ProtoMajor == 1 && !answer.Close {
			t.Errorf("%s: the connection stays", name)
		}
		wait.For(t, limit, "the connection to end", func() bool { return c.edge.clients.Len() == 0 })
	}
	c.edge.Shutdown(t.Context())
	if _, err := c.client().Get("http://web.localhost/"); err == nil {
		t.Error("it accepts connections")
	}
}
