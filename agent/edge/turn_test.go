package edge

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

const webURL = "http://web.localhost/"

// released returns a cluster whose app has a version, and no instance yet.
func released(t *testing.T) *cluster {
	c := newCluster(t, nil)
	c.deploy("d1", nil)
	c.release("d1")
	return c
}

// giveUpAfter sends a request, and returns its answer, or nil if that has not come in time.
func (c *cluster) giveUpAfter(patience time.Duration, url string) *http.Response {
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	must.NoError(c.t, err)
	answer, err := c.client().Do(request)
	if err != nil {
		return nil
	}
	answer.Body.Close()
	return answer
}

func TestAnOverloadedAppGetsItsLimitAndTheRestIsRefused(t *testing.T) {
	t.Parallel()
	c := released(t)
	c.rules(web, &hostnamepb.Rules{Concurrency: 2}, "")
	var atApp, most atomic.Int32
	done := make(chan struct{})
	c.start("i1", "d1", func(http.ResponseWriter, *http.Request) {
		most.Store(max(most.Load(), atApp.Add(1)))
		defer atApp.Add(-1)
		<-done // The app does not notice that visitors leave.
	})

	var crowd sync.WaitGroup
	var refusal atomic.Pointer[http.Response]
	wait.For(t, limit, "a refusal", func() bool {
		crowd.Go(func() { refusal.CompareAndSwap(nil, c.giveUpAfter(2*time.Second, webURL+"tags/a")) })
		return refusal.Load() != nil
	})
	close(done)
	crowd.Wait()

	if r := refusal.Load(); r.StatusCode != http.StatusServiceUnavailable || r.Header.Get("Retry-After") == "" {
		t.Errorf("the refusal is %s with %v, want 503 with Retry-After", r.Status, r.Header)
	}
	if most.Load() != 2 {
		t.Errorf("the app had %d requests at a time, want 2: those of visitors who have left keep their places", most.Load())
	}
	if report := c.edge.Sites()[0].GetOverload(); report.GetRefused() == 0 || report.GetPaths()["/tags/*"] == 0 {
		t.Errorf("the report is %v, want refusals and the crowd's path", report)
	}
	if status, _ := c.get(webURL); status != http.StatusOK {
		t.Errorf("afterward a visitor gets %d, want 200", status)
	}
}

func TestUnreadyInstancesServeOnlyIfNoneIsReady(t *testing.T) {
	c := released(t)
	c.start("slow", "d1", says("slow"))
	c.attach(&deploymentpb.Instance{Id: "slow", DeploymentId: "d1", ChildPid: 1, Phase: deploymentpb.Phase_PHASE_UNREADY})
	if _, text := c.get(webURL); text != "slow" {
		t.Errorf("a visitor gets %q, want the page of the only instance", text)
	}

	c.start("quick", "d1", says("quick"))
	for range 20 {
		if _, text := c.get(webURL); text != "quick" {
			t.Fatalf("a visitor gets %q, want the page of the ready instance", text)
		}
	}
}

func TestVisitorsAvoidASilentInstanceUntilItAnswersAProbe(t *testing.T) {
	c := released(t)
	c.start("good", "d1", says("good"))
	recovered := make(chan struct{})
	c.start("hung", "d1", func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-recovered:
			fmt.Fprint(w, "recovered")
		case <-t.Context().Done():
		}
	})
	wait.For(t, limit, "a request that hangs", func() bool {
		c.giveUpAfter(50*time.Millisecond, webURL)
		return c.edge.Responsiveness()["hung"].GetSilentSince() != nil
	})
	c.edge.mu.RLock()
	hung := c.edge.backends["hung"]
	c.edge.mu.RUnlock()
	hung.silence.since.Add(-int64(silentAfter))

	for range 30 {
		if _, text := c.get(webURL); text != "good" {
			t.Fatalf("a visitor gets %q, want the page of the instance that answers", text)
		}
	}
	close(recovered)
	wait.For(t, limit, "the instance to get visitors again", func() bool {
		_, text := c.get(webURL)
		return text == "recovered"
	})
}

// serveOneAtATime starts an instance with a single worker, which keeps a connection for as long as that is open.
func (c *cluster) serveOneAtATime(answer func(*http.Request) string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(c.t, err)
	c.t.Cleanup(func() { listener.Close() })
	serve := func(conn net.Conn) {
		defer conn.Close()
		for in := bufio.NewReader(conn); ; {
			request, err := http.ReadRequest(in)
			if err != nil {
				return
			}
			body := answer(request)
			_, _ = io.WriteString(conn, fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(body), body))
		}
	}
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			serve(conn)
		}
	}()

	c.reachable("i1", listener.Addr().String())
	c.attach(&deploymentpb.Instance{Id: "i1", DeploymentId: "d1", ChildPid: 1})
}

func (c *cluster) dialEdge() net.Conn {
	conn, err := net.Dial("tcp", c.addr)
	must.NoError(c.t, err)
	c.t.Cleanup(func() { conn.Close() })
	return conn
}

func (c *cluster) awaitNothingSpooled() {
	wait.For(c.t, limit, "the buffers to be free", func() bool { return c.edge.buffers.spooled.Load() == 0 })
}

func TestASlowUploadHoldsNoWorker(t *testing.T) {
	c := released(t)
	c.serveOneAtATime(func(r *http.Request) string {
		n, _ := io.Copy(io.Discard, r.Body)
		return fmt.Sprint(n)
	})
	phone, half := c.dialEdge(), strings.Repeat("x", 100_000)
	fmt.Fprintf(phone, "POST / HTTP/1.1\r\nHost: web.localhost\r\nContent-Length: %d\r\n\r\n%s", 2*len(half), half)
	wait.For(t, limit, "the edge to keep the first half", func() bool { return c.edge.buffers.spooled.Load() > 0 })

	if status, _ := c.get(webURL); status != http.StatusOK {
		t.Errorf("another visitor gets %d, want 200", status)
	}
	fmt.Fprint(phone, half)
	answer, err := http.ReadResponse(bufio.NewReader(phone), nil)
	must.NoError(t, err)
	defer answer.Body.Close()
	if text, _ := io.ReadAll(answer.Body); string(text) != "200000" {
		t.Errorf("the app has got %s bytes, want 200000", text)
	}
	c.awaitNothingSpooled()
}

func TestBodiesPassThroughWhileTheBuffersAreFull(t *testing.T) {
	c := released(t)
	c.serveOneAtATime(func(r *http.Request) string {
		body, _ := io.ReadAll(r.Body)
		return string(body)
	})
	c.edge.buffers.spooled.Store(maxSpooled - bufferSize)

	body := numbered(maxSpool / 2)
	if _, text := c.do(http.MethodPost, webURL, body); text != body {
		t.Errorf("the echo has %d bytes, want the same %d", len(text), len(body))
	}
}

// numbered returns a text of about a size in which no part equals another.
func numbered(size int) string {
	var text strings.Builder
	for text.Len() < size {
		fmt.Fprintln(&text, text.Len())
	}
	return text.String()
}

func TestASlowDownloadHoldsNoWorker(t *testing.T) {
	c := released(t)
	page := numbered(maxSpool - bufferSize)
	c.serveOneAtATime(func(*http.Request) string { return page })
	phone := c.dialEdge()
	fmt.Fprint(phone, "GET / HTTP/1.1\r\nHost: web.localhost\r\n\r\n")

	// The connection to the app is idle only after all of the answer was read from it.
	wait.For(t, limit, "the app to be done", func() bool {
		backends := c.edge.route("web.localhost").backends
		backends[0].conns.mu.Lock()
		defer backends[0].conns.mu.Unlock()
		return len(backends[0].conns.idle) == 1
	})
	answer, err := http.ReadResponse(bufio.NewReader(phone), nil)
	must.NoError(t, err)
	defer answer.Body.Close()
	if text, err := io.ReadAll(answer.Body); string(text) != page {
		t.Errorf("the phone gets %d bytes and %v, want the page's %d", len(text), err, len(page))
	}
	c.awaitNothingSpooled()
}

func TestAnOpenConnectionGivesItsWorkerToOneThatWaits(t *testing.T) {
	c := released(t)
	busy, proceed := make(chan struct{}), make(chan struct{})
	c.serveOneAtATime(func(r *http.Request) string {
		if r.URL.Path == "/first" {
			close(busy)
			<-proceed
		}
		return "page"
	})
	var visitors sync.WaitGroup
	defer visitors.Wait()
	visitors.Go(func() { c.giveUpAfter(limit, webURL+"first") })
	<-busy

	var isServed atomic.Bool
	visitors.Go(func() { isServed.Store(c.giveUpAfter(limit, webURL+"second") != nil) })
	backlog := &c.edge.route("web.localhost").backends[0].conns.backlog
	wait.For(t, limit, "a second connection", func() bool {
		backlog.mu.Lock()
		defer backlog.mu.Unlock()
		return backlog.waiting.Len() == 2
	})
	close(proceed)

	wait.For(t, limit, "the second visitor to be served beside steady requests", func() bool {
		c.giveUpAfter(limit, webURL)
		return isServed.Load()
	})
}
