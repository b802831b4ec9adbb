package edge

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/nodepb"
	"waypoint/errs"
	"waypoint/internal/wait"
	"waypoint/protocol"
	"waypoint/test/must"
)

func TestHostsLeadToTheirDeployments(t *testing.T) {
	c := newCluster(t, nil)
	c.deploy("d1", nil)
	c.start("i1", "d1", says("one"))
	c.release("d1")
	c.deploy("d2", nil)
	c.start("i2", "d2", says("two"))
	c.Do(&commandpb.Command_HostnameAdd{HostnameAdd: &commandpb.HostnameAdd{Hostname: &hostnamepb.Hostname{Name: "shop.test", App: web}}})
	check := func(want map[string]string) {
		t.Helper()
		for url, want := range want {
			if code, got := c.get(url); fmt.Sprint(code, " ", got) != want && !strings.HasPrefix(fmt.Sprint(code, " ", got), want+"\n") {
				t.Errorf("%s: %d %q, want %q", url, code, got, want)
			}
		}
	}
	check(map[string]string{
		"http://web.localhost/":          "200 one",
		"http://WEB.localhost.:9704/":    "200 one",
		"http://shop.test/":              "200 one",
		"http://web--v1.localhost/":      "200 one",
		"http://web--v2.localhost/":      "200 two",
		"http://web--v3.localhost/":      "404 The deployment at web--v3.localhost does not exist or was destroyed.",
		"http://nothing.localhost:9704/": `404 No app is served at "nothing.localhost".`,
		"http://127.0.0.1/":              `404 No app is served at "127.0.0.1".`,
	})
	c.release("d2")
	check(map[string]string{"http://web.localhost/": "200 two", "http://shop.test/": "200 two", "http://web--v1.localhost/": "200 one"})
	c.Do(&commandpb.Command_DeploymentDestroy{DeploymentDestroy: &commandpb.DeploymentDestroy{Id: "d2"}})
	check(map[string]string{
		"http://web.localhost/":     "503 The app at web.localhost has not been released.",
		"http://web--v2.localhost/": "404 The deployment at web--v2.localhost does not exist or was destroyed.",
	})
}

func TestWorkersAndNamelessAppsAreNotServed(t *testing.T) {
	c := newCluster(t, nil)
	c.deploy("d1", nil)
	for i, service := range []*deploymentpb.Service{{Worker: true}, {NoHostname: true}} {
		id := fmt.Sprint("off", i)
		c.deploy(id, service)
		c.start("i"+id, id, says("never"))
		c.release(id)
		if code, body := c.get("http://web.localhost/"); code != http.StatusNotFound {
			t.Errorf("%v: %d %s", service, code, body)
		}
	}
}

func TestRequestsWaitForAReadyInstance(t *testing.T) {
	c := newCluster(t, nil)
	c.deploy("d1", nil)
	c.release("d1")
	answers := make(chan string, 1)
	go func() { _, body := c.get("http://web.localhost/"); answers <- body }()
	wait.For(t, limit, "the request to wait", func() bool { return c.app().waiting.Load() == 1 })
	c.start("i1", "d1", says("here"))
	if got := <-answers; got != "here" {
		t.Errorf("the answer is %q", got)
	}
	c.detach("i1")
	go func() { _, body := c.get("http://web.localhost/"); answers <- body }()
	wait.For(t, limit, "the request to wait", func() bool { return c.app().waiting.Load() == 1 })
	c.attach(&deploymentpb.Instance{Id: "i1", DeploymentId: "d1", ChildPid: 1})
	if got := <-answers; got != "here" {
		t.Errorf("the answer is %q", got)
	}
}

func TestRequestsDoNotWaitForEver(t *testing.T) {
	c := newCluster(t, func(cfg *Config) { cfg.Wait = 1 })
	c.deploy("d1", nil)
	c.release("d1")
	if code, body := c.get("http://web.localhost/"); code != http.StatusServiceUnavailable || !strings.HasPrefix(body, "No instance") {
		t.Errorf("%d %s", code, body)
	}
	c.app().waiting.Store(maxWaiting)
	if code, body := c.get("http://web.localhost/"); code != http.StatusServiceUnavailable || !strings.HasPrefix(body, "Too many") {
		t.Errorf("%d %s", code, body)
	}
}

func TestRefusedConnectionsAreTriedElsewhere(t *testing.T) {
	c := newCluster(t, nil)
	c.deploy("d1", nil)
	c.start("good", "d1", func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).EnableFullDuplex() // it answers while it reads
		_, _ = io.Copy(w, r.Body)
	})
	c.attach(&deploymentpb.Instance{Id: "bad", DeploymentId: "d1", ChildPid: 1})
	c.release("d1")
	large := strings.Repeat("x", 3*maxReplay)
	for range 20 {
		if code, body := c.do(http.MethodPost, "http://web.localhost/", large); code != http.StatusOK || body != large {
			t.Fatalf("%d with %d bytes", code, len(body))
		}
	}
}

func TestAnInstanceThatAttachesAgainIsTriedAtOnce(t *testing.T) {
	c := newCluster(t, nil)
	c.deploy("d1", nil)
	server := c.start("i1", "d1", says("here"))
	c.reachable("i1", "")
	c.release("d1")
	answers := make(chan string, 1)
	go func() { _, body := c.get("http://web.localhost/"); answers <- body }()
	wait.For(t, limit, "the request to wait", func() bool { return c.app().waiting.Load() == 1 })
	b := c.edge.backend(c.Store.Read().Instance("i1"), 0)
	b.retryAt.Add(int64(time.Hour))
	c.reachable("i1", server.Listener.Addr().String())
	c.attach(&deploymentpb.Instance{Id: "i1", DeploymentId: "d1", ChildPid: 1})
	if got := <-answers; got != "here" {
		t.Errorf("the answer is %q", got)
	}
}

func TestOnlyIdempotentRequestsAreSentAgain(t *testing.T) {
	c := newCluster(t, nil)
	c.deploy("d1", nil)
	var broken atomic.Int32
	handler := func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if broken.Add(-1) >= 0 {
			panic(http.ErrAbortHandler)
		}
		fmt.Fprint(w, r.Method, len(body))
	}
	c.start("i1", "d1", handler)
	c.start("i2", "d1", handler)
	c.release("d1")
	for _, tt := range []struct {
		method string
		size   int
		breaks int32
		want   int
	}{
		{http.MethodGet, 0, 2, http.StatusOK},
		{http.MethodGet, 0, 100, http.StatusBadGateway},
		{http.MethodPut, maxReplay, 1, http.StatusOK},
		{http.MethodPut, maxReplay + 1, 1, http.StatusBadGateway},
		{http.MethodPost, 10, 1, http.StatusBadGateway},
		{http.MethodPost, 10, 0, http.StatusOK},
	} {
		broken.Store(tt.breaks)
		code, body := c.do(tt.method, "http://web.localhost/", strings.Repeat("x", tt.size))
		if code != tt.want || code == http.StatusOK && body != fmt.Sprint(tt.method, tt.size) {
			t.Errorf("%s of %d bytes after %d failures: %d %s", tt.method, tt.size, tt.breaks, code, body)
		}
	}
}

func TestAppsLearnAboutTheClientWhatIsTrue(t *testing.T) {
	c := newCluster(t, nil)
	c.deploy("d1", nil)
	seen := make(chan *http.Request, 1)
	c.start("i1", "d1", func(_ http.ResponseWriter, r *http.Request) { seen <- r })
	c.release("d1")
	request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://web.localhost:9704/a%2Fb?x=1;y=2&z=%zz", nil)
	for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Forwarded-Port", "X-Real-IP"} {
		for _, separator := range []string{"-", "_", "."} {
			request.Header.Set(strings.ReplaceAll(name, "-", separator), "forged")
		}
	}
	request.Header.Set("Connection", "X-Secret")
	request.Header.Set("X-Secret", "for the edge")
	answer, err := c.client().Do(request)
	must.NoError(t, err)
	answer.Body.Close()
	r := <-seen
	if r.Host != "web.localhost:9704" || r.URL.EscapedPath() != "/a%2Fb" || r.URL.RawQuery != "x=1;y=2&z=%zz" || r.Header.Get("X-Secret") != "" {
		t.Errorf("the app got %s %s %v", r.Host, r.URL, r.Header)
	}
	if r.Header.Get("X-Forwarded-For") != "127.0.0.1" || r.Header.Get("X-Forwarded-Proto") != "http" || r.Header.Get("X-Forwarded-Host") != r.Host {
		t.Errorf("the app learned %v", r.Header)
	}
	for name, values := range r.Header {
		if strings.Contains(fmt.Sprint(values), "forged") {
			t.Errorf("%s is forged", name)
		}
	}
}

func TestDrainWaitsForRequests(t *testing.T) {
	c := newCluster(t, nil)
	c.deploy("d1", nil)
	entered, finish := make(chan struct{}), make(chan struct{})
	c.start("i1", "d1", func(w http.ResponseWriter, _ *http.Request) { entered <- struct{}{}; <-finish })
	c.release("d1")
	var requests sync.WaitGroup
	requests.Go(func() { c.get("http://web.localhost/") })
	<-entered
	epoch, index := c.Store.Index()
	ask := &nodepb.DrainRequest{DeploymentId: "d1", Epoch: epoch, Index: index}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if left, err := c.edge.DrainRequests(ended, ask); left != 1 || err != nil {
		t.Errorf("%d requests are left: %v", left, err)
	}
	drained := make(chan uint32)
	go func() { left, _ := c.edge.DrainRequests(t.Context(), ask); drained <- left }()
	close(finish)
	if left := <-drained; left != 0 {
		t.Errorf("%d requests are left", left)
	}
	requests.Wait()
	if left, err := c.edge.DrainRequests(t.Context(), &nodepb.DrainRequest{InstanceId: "none", Epoch: epoch, Index: index}); left != 0 || err != nil {
		t.Errorf("%d requests are left: %v", left, err)
	}
}

func TestANodeThatIsCutOffDoesNotHoldUpADrain(t *testing.T) {
	c := newCluster(t, func(cfg *Config) { cfg.IsCutOff = func() bool { return true } })
	epoch, index := c.Store.Index()
	ctx, cancel := context.WithTimeout(t.Context(), protocol.DrainTimeout/2)
	defer cancel()

	_, err := c.edge.DrainRequests(ctx, &nodepb.DrainRequest{InstanceId: "i1", Epoch: epoch, Index: index + 1})
	if !errs.Is(err, errs.Unavailable) || ctx.Err() != nil {
		t.Errorf("got %v with the context at %v, want an early refusal", err, ctx.Err())
	}
}

func TestDrainClosesIdleConnections(t *testing.T) {
	c := newCluster(t, nil)
	c.deploy("d1", nil)
	c.start("i1", "d1", says("one"))
	c.release("d1")
	c.get("http://web.localhost/")
	ask := &nodepb.DrainRequest{InstanceId: "i1", Stopping: true}
	if left, err := c.edge.DrainRequests(t.Context(), ask); left != 0 || err != nil {
		t.Fatalf("%d requests are left: %v", left, err)
	}
	if conn, _ := c.edge.drainedBackends(ask)[0].conns.take(); conn != nil {
		conn.Close()
		t.Error("a connection to the stopping instance is still open")
	}
}

func TestStoppingInstancesGetNoNewRequests(t *testing.T) {
	c := newCluster(t, nil)
	c.deploy("d1", nil)
	c.start("i1", "d1", says("one"))
	c.start("i2", "d1", says("two"))
	c.release("d1")
	if left, err := c.edge.DrainRequests(t.Context(), &nodepb.DrainRequest{InstanceId: "i1", Stopping: true}); left != 0 || err != nil {
		t.Errorf("%d requests are left: %v", left, err)
	}
	c.attach(&deploymentpb.Instance{Id: "i1", DeploymentId: "d1", ChildPid: 1}) // it may still move to another node
	for range 20 {
		if _, body := c.get("http://web.localhost/"); body != "two" {
			t.Fatalf("%s has answered", body)
		}
	}
}

func TestProblemsSuitTheClient(t *testing.T) {
	c := newCluster(t, nil)
	request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://nothing.localhost/", nil)
	request.Host = "a&b.localhost"
	request.Header.Set("Accept", "text/html,*/*;q=0.8")
	answer, err := c.client().Do(request)
	must.NoError(t, err)
	defer answer.Body.Close()
	body, _ := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusNotFound || !strings.HasPrefix(answer.Header.Get("Content-Type"), "text/html") ||
		!strings.Contains(string(body), "There is no site at") || strings.Contains(string(body), "a&b") ||
		strings.Contains(string(body), "waypoint hostname") {
		t.Errorf("%d %v\n%s", answer.StatusCode, answer.Header, body)
	}
}
