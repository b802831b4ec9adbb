package edge

import (
	"bytes"
	"errors"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"waypoint/api/deploymentpb"
	"waypoint/api/nodepb"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

// When the app of FuzzRequests answers, and what it does then.
const (
	early    = iota // before it reads anything
	prompt          // when a part of the request has come
	late            // when nothing more comes for quiet
	never           // it only reads
	leave    = 4    // it closes the connection after its answer
	halfway  = 8    // the client ends its direction after what it sends
	allPlans = 16
)

// quiet is how long clients and apps wait for more.
const quiet = 10 * time.Millisecond

// FuzzRequests sends anything to the edge, while an app answers anything at any time. Nothing may panic or be left of
// it, and another app is served as always.
func FuzzRequests(f *testing.F) {
	plan := 0
	for _, sent := range append(requestsHTTP1(), requestsHTTP2(f)...) {
		for _, answer := range []string{
			"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok",
			"HTTP/1.1 413 Too Large\r\nConnection: close\r\n\r\nno",
			"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\nhalf",
			"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nhello",
			"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: A\r\n\r\n2\r\nok\r\n0\r\nA: 1\r\n\r\n",
			"\x00\x00\x00\x04\x00\x00\x00\x00\x00", // HTTP/2
			"",
		} {
			f.Add(sent, []byte(answer), uint8(plan))
			plan = (plan + 5) % allPlans // each after a while with each
		}
	}
	var log wait.Buffer
	c := newCluster(f, func(cfg *Config) {
		cfg.Wait, cfg.Stall = 10*quiet, 10*quiet
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: panics{&log}, Level: hclog.Debug})
	})
	var app fuzzedApp
	c.deploy("d1", nil)
	c.reachable("i1", app.listen(f))
	c.attach(&deploymentpb.Instance{Id: "i1", DeploymentId: "d1", ChildPid: 1})
	c.release("d1")
	c.deploy("d2", nil)
	c.start("i2", "d2", says("unharmed"))
	other := c.client()
	other.Transport.(*http.Transport).DisableKeepAlives = true
	goroutines := runtime.NumGoroutine()
	f.Fuzz(func(t *testing.T, sent, answer []byte, plan uint8) {
		app.does.Store(&appPlan{answer, plan})
		talk(t, c.addr, sent, plan&halfway != 0)
		response, err := other.Get("http://web--v2.localhost/")
		must.NoError(t, err)
		defer response.Body.Close()
		if body, err := io.ReadAll(response.Body); string(body) != "unharmed" || err != nil {
			t.Errorf("another app: %s %q %v", response.Status, body, err)
		}
		// A client that has left is noticed at the latest when the app ends the connection: one that has sent too much can
		// leave unseen.
		wait.For(t, limit, "everything to end", func() bool {
			app.hangUp()
			for _, b := range c.edge.route("web.localhost").backends {
				b.conns.closeIdle()
			}
			c.edge.http2.CloseIdleConnections()
			const ending = 50 // net/http gives clients time to read a last answer
			return c.edge.requests(&nodepb.DrainRequest{DeploymentId: "d1"}) == 0 && c.edge.clients.Len() == 0 &&
				runtime.NumGoroutine() < goroutines+ending
		})
		if log.String() != "" {
			t.Fatal(log.String())
		}
	})
}

// panics passes on only the log lines that are about a panic.
type panics struct{ to io.Writer }

func (p panics) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("runtime/debug.Stack")) || bytes.Contains(line, []byte("panic serving")) {
		return p.to.Write(line)
	}
	return len(line), nil
}

// talk sends something to the edge and reads until nothing more comes.
func talk(t *testing.T, addr string, sent []byte, half bool) {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	must.NoError(t, err)
	defer conn.Close()
	go func() {
		_, _ = conn.Write(sent) // the edge may refuse to read on
		if half {
			_ = conn.(*net.TCPConn).CloseWrite()
		}
	}()
	readAll(conn)
}

// readAll reads until the end, or until nothing more comes.
func readAll(conn net.Conn) {
	buf := make([]byte, 4<<10)
	for {
		if conn.SetReadDeadline(time.Now().Add(quiet)) != nil {
			return
		}
		if _, err := conn.Read(buf); err != nil {
			return
		}
	}
}

// fuzzedApp is an app that does anything.
type fuzzedApp struct {
	does atomic.Pointer[appPlan]
	open sync.Map // of net.Conn
}

type appPlan struct {
	answer []byte
	when   uint8
}

func (a *fuzzedApp) listen(f *testing.F) (addr string) {
	f.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(f, err)
	f.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err == nil {
				go a.serve(conn)
			}
		}
	}()
	return listener.Addr().String()
}

// hangUp ends all connections.
func (a *fuzzedApp) hangUp() {
	for conn := range a.open.Range {
		conn.(net.Conn).Close()
	}
}

func (a *fuzzedApp) serve(conn net.Conn) {
	defer conn.Close()
	a.open.Store(conn, nil)
	defer a.open.Delete(conn)
	plan := a.does.Load()
	if plan == nil {
		return
	}
	switch plan.when % 4 {
	case prompt:
		_, _ = conn.Read(make([]byte, 100))
	case late:
		readAll(conn)
	case never:
		_, _ = io.Copy(io.Discard, conn)
		return
	}
	if _, err := conn.Write(plan.answer); err != nil || plan.when&leave != 0 {
		return
	}
	_ = conn.SetReadDeadline(time.Time{})
	_, _ = io.Copy(io.Discard, conn)
}

func requestsHTTP1() (list [][]byte) {
	long := strings.Repeat("x", 100<<10)
	for _, text := range []string{
		"GET / HTTP/1.1\r\nHost: web.localhost\r\n\r\nGET /again HTTP/1.1\r\nHost: web.localhost\r\n\r\n",
		"POST / HTTP/1.1\r\nHost: web.localhost\r\nContent-Length: 102400\r\n\r\n" + long,
		"PUT / HTTP/1.1\r\nHost: web.localhost\r\nContent-Length: 1000000\r\n\r\n" + long,
		"POST / HTTP/1.1\r\nHost: web.localhost\r\nExpect: 100-continue\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\nA: 1\r\n\r\n",
		"POST / HTTP/1.1\r\nHost: web.localhost\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello world\r\nxyz",
		"GET / HTTP/1.1\r\nHost: web.localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nhello",
		"POST / HTTP/1.1\r\nHost: web.localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nContent-Length: 1000000\r\n\r\n" + long,
		"GET / HTTP/1.0\r\n\r\n", "GET  /\r\n\r\n", "\x16\x03\x01", "",
	} {
		list = append(list, []byte(text))
	}
	return list
}

// requestsHTTP2 returns connections that speak HTTP/2 without TLS.
func requestsHTTP2(t testing.TB) (list [][]byte) {
	t.Helper()
	for _, contentType := range []string{"text/plain", "application/grpc"} {
		var b, block bytes.Buffer
		b.WriteString(http2.ClientPreface)
		framer := http2.NewFramer(&b, nil)
		failed := framer.WriteSettings()
		encoder := hpack.NewEncoder(&block)
		for stream := uint32(1); stream < 8; stream += 2 {
			block.Reset()
			for _, field := range []hpack.HeaderField{
				{Name: ":method", Value: "POST"}, {Name: ":scheme", Value: "http"}, {Name: ":authority", Value: "web.localhost"},
				{Name: ":path", Value: "/"}, {Name: "content-type", Value: contentType}, {Name: "te", Value: "trailers"},
			} {
				failed = errors.Join(failed, encoder.WriteField(field))
			}
			failed = errors.Join(failed, framer.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: block.Bytes(), EndHeaders: true}),
				framer.WriteData(stream, stream == 1, make([]byte, 15<<10)))
			if stream == 3 {
				failed = errors.Join(failed, framer.WriteRSTStream(stream, http2.ErrCodeCancel))
			}
		}
		if failed != nil {
			t.Fatal(failed)
		}
		list = append(list, b.Bytes(), b.Bytes()[:b.Len()/2], append(b.Bytes(), "\x00\x00\x01\x00\x00\x00\x00\x00\x09!"...))
	}
	return list
}
