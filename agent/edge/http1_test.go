package edge

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/internal/sockopt"
	"waypoint/internal/wait"
	"waypoint/test/must"
	"waypoint/test/testcert"
)

// rawApp is an app that writes what the path after "/say/" says, and closes the connection at a "$". It answers
// other requests with "next".
type rawApp struct {
	*cluster
	conns atomic.Int32
	last  atomic.Pointer[net.Conn] // that has got a request
}

// eachRawApp runs a test with connections as they are to the same machine, and to another one.
func eachRawApp(t *testing.T, test func(*testing.T, *rawApp)) {
	for _, way := range []string{"direct", "tunnel"} {
		t.Run(way, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			must.NoError(t, err)
			defer listener.Close()
			secure := &tls.Config{Certificates: []tls.Certificate{testcert.SelfSigned(t, time.Hour)}, InsecureSkipVerify: true,
				SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true, CurvePreferences: []tls.CurveID{tls.X25519}}
			app := &rawApp{cluster: newCluster(t, func(cfg *Config) {
				if way == "tunnel" {
					cfg.Connect = func(ctx context.Context, _ *deploymentpb.Instance, _ uint32) (net.Conn, error) {
						return (&tls.Dialer{Config: secure}).DialContext(ctx, "tcp", listener.Addr().String())
					}
				}
			})}
			go func() {
				for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
					if way == "tunnel" {
						conn = tls.Server(conn, secure)
					}
					app.conns.Add(1)
					go app.serve(conn)
				}
			}()
			app.deploy("d1", nil)
			app.reachable("i1", listener.Addr().String())
			app.attach(&deploymentpb.Instance{Id: "i1", DeploymentId: "d1", ChildPid: 1})
			app.release("d1")
			app.pool().keepAlive.Store(int64(time.Hour))
			test(t, app)
		})
	}
}

func (a *rawApp) serve(conn net.Conn) {
	defer conn.Close()
	for in := bufio.NewReader(conn); ; {
		r, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		a.last.Store(&conn)
		body, _ := io.ReadAll(r.Body)
		text := "HTTP/1.1 200 OK|Content-Length: 4||next"
		if said, ok := strings.CutPrefix(r.URL.Path, "/say/"); ok {
			text = strings.ReplaceAll(said, "BODY", string(body))
		}
		text, closes := strings.CutSuffix(text, "$")
		if _, err := io.WriteString(conn, strings.ReplaceAll(text, "|", "\r\n")); err != nil || closes {
			return
		}
	}
}

func (a *rawApp) pool() *pool { return &a.edge.route("web.localhost").backends[0].conns }

// ask returns the status and the body that a client gets if the app writes text.
func (a *rawApp) ask(method, text, body string) string {
	a.t.Helper()
	request, err := http.NewRequestWithContext(a.t.Context(), method, "http://web.localhost/", strings.NewReader(body))
	must.NoError(a.t, err)
	request.URL.Path = "/say/" + text
	answer, err := a.client().Do(request)
	if err != nil {
		return "broken"
	}
	defer answer.Body.Close()
	got, err := io.ReadAll(answer.Body)
	if err != nil {
		return "broken"
	}
	if answer.StatusCode == http.StatusBadGateway {
		return "502"
	}
	return fmt.Sprintf("%d %s", answer.StatusCode, got)
}

// next sends a request that may not be repeated, and reports whether it got a connection that was there.
func (a *rawApp) next(after string) (reused bool) {
	a.t.Helper()
	before := a.conns.Load()
	if code, body := a.do(http.MethodPost, "http://web.localhost/", ""); body != "next" {
		a.t.Errorf("after %q, the next request gets %d %q", after, code, body)
	}
	return a.conns.Load() == before
}

// TestAnswersNeverReachTheNextClient has an app answer in good and bad ways. Its connection may be used
// again only if it is clear where the next answer begins.
func TestAnswersNeverReachTheNextClient(t *testing.T) {
	const ok, stray = "HTTP/1.1 200 OK|", "HTTP/1.1 200 OK|Content-Length: 6||secret"
	eachRawApp(t, func(t *testing.T, app *rawApp) {
		for _, tt := range []struct {
			method, text, want string
			reused             bool
		}{
			{"GET", ok + "Content-Length: 2||ok", "200 ok", true},
			{"GET", ok + "Transfer-Encoding: chunked||2|ok|0|Sum: 1||", "200 ok", true},
			{"GET", ok + "Content-Length: 7|Transfer-Encoding: chunked||2|ok|0||", "200 ok", true},
			{"GET", "HTTP/1.1 100 Continue||HTTP/1.1 103 Early Hints|Link: x||" + ok + "Content-Length: 2||ok", "200 ok", true},
			{"GET", "HTTP/1.1 304 Not Modified|Content-Length: 9||", "304 ", true},
			{"HEAD", ok + "Content-Length: 9||", "200 ", true},
			{"GET", "HTTP/1.0 200 OK|Connection: keep-alive|Content-Length: 2||ok", "200 ok", true},
			{"GET", "HTTP/1.0 200 OK|Content-Length: 2||ok", "200 ok", false},
			{"GET", ok + "Connection: close|Content-Length: 2||ok", "200 ok", false},
			{"GET", ok + "|until the end$", "200 until the end", false},
			{"GET", ok + "Content-Length: 2||ok" + stray, "200 ok", false},
			{"GET", ok + "Content-Length: 9000||" + strings.Repeat("x", 9000) + stray, "200 " + strings.Repeat("x", 9000), false},
			{"HEAD", ok + "Content-Length: 41||" + stray, "200 ", false},
			{"GET", "HTTP/1.1 204 No Content|Content-Length: 41||" + stray, "204 ", false},
			{"GET", ok + "Content-Length: 100||short$", "broken", false},
			{"GET", ok + "Transfer-Encoding: chunked||5|hello|$", "broken", false},
			{"GET", ok + "Transfer-Encoding: chunked||zz|" + stray, "broken", false},
			{"GET", ok + "Content-Length: 2|Content-Length: 3||ok", "502", false},
			{"GET", "bananas||", "502", false},
			{"GET", ok + "Content-$", "502", false},
			{"GET", "$", "502", false},
			{"GET", "HTTP/1.1 099 Odd|Content-Length: 0||", "502", false},
			{"GET", "HTTP/1.1 101 Switching Protocols||" + stray, "502", false},
			{"GET", "HTTP/1.1 101 Switching Protocols|Connection: Upgrade|Upgrade: unasked||" + stray, "502", false},
		} {
			if got := app.ask(tt.method, tt.text, ""); got != tt.want {
				t.Errorf("%.200q arrives as %.200q, want %.200q", tt.text, got, tt.want)
			}
			if reused := app.next(tt.text); reused != tt.reused {
				t.Errorf("after %.200q, the connection is used again: %t", tt.text, reused)
			}
		}
	})
}

func TestIdleConnectionsAreCheckedBeforeUse(t *testing.T) {
	eachRawApp(t, func(t *testing.T, app *rawApp) {
		for name, use := range map[string]func(net.Conn){
			"its end":   func(conn net.Conn) { conn.Close() },
			"an answer": func(conn net.Conn) { fmt.Fprint(conn, "HTTP/1.1 408 Request Timeout\r\nContent-Length: 0\r\n\r\n") },
		} {
			app.next("nothing")
			idle, _ := app.pool().take() // so that no watch finds it first
			if !idle.quiet() {
				t.Fatal("the connection is not quiet")
			}
			use(*app.last.Load())
			wait.For(t, limit, name+" to arrive", func() bool { return sockopt.Readable(idle.Conn) })
			app.pool().put(idle)
			app.next(name)
		}
	})
}

func TestLargeAnswersAreWhole(t *testing.T) {
	eachRawApp(t, func(t *testing.T, app *rawApp) {
		var body strings.Builder
		for body.Len() < 2*largeBufferSize {
			body.WriteString(rand.Text())
		}
		for _, size := range []int{tlsRecord, bufferSize + 1, largeBufferSize, body.Len()} {
			want := body.String()[:size]
			if got := app.ask("POST", fmt.Sprintf("HTTP/1.1 200 OK|Content-Length: %d||BODY", size), want); got != "200 "+want {
				t.Errorf("%d bytes arrive as %d others", size, len(got))
			}
		}
		if got := app.ask("POST", "HTTP/1.1 200 OK|Content-Length: 9999999||BODY$", body.String()); got != "broken" {
			t.Errorf("a part of a body arrives as %.20q", got)
		}
		if got := app.ask("POST", "HTTP/1.1 200 OK|Long: BODY|Content-Length: 0||", body.String()); got != "502" {
			t.Errorf("a head of %d bytes arrives as %.20q", body.Len(), got)
		}
		wait.For(t, limit, "the buffers to return", func() bool { return app.edge.buffers.largeInUse.Load() == 0 })
	})
}

func TestPartsOfLargeUploadsArriveAtOnce(t *testing.T) {
	parts := make(chan string)
	c := serving(t, func(_ http.ResponseWriter, r *http.Request) {
		for lines := bufio.NewScanner(r.Body); lines.Scan(); {
			parts <- lines.Text()
		}
	})
	conn, err := net.Dial("tcp", c.addr)
	must.NoError(t, err)
	defer conn.Close()
	fmt.Fprintf(conn, "POST / HTTP/1.1\r\nHost: web.localhost\r\nContent-Length: %d\r\n\r\n", maxSpool+1)
	for _, part := range []string{"one", "two"} {
		fmt.Fprintln(conn, part)
		select {
		case <-parts:
		case <-time.After(wait.Scaled(limit)):
			t.Fatalf("%q has not arrived", part)
		}
	}
}

func TestMethodsCannotCarryRequests(t *testing.T) {
	c := serving(t, func(_ http.ResponseWriter, r *http.Request) { t.Errorf("the app has got %s", r.URL) })
	request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://web.localhost/", nil)
	request.Method = "GET /hidden HTTP/1.1\r\nHost: a\r\n\r\nGET" // with HTTP/2 it can be anything
	c.edge.serve(httptest.NewRecorder(), request)
}

// TestClientsMayReadLessThanABufferPerStall writes a large buffer to a client that reads a byte at a time, and then stops.
func TestClientsMayReadLessThanABufferPerStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, client := net.Pipe()
		defer conn.Close()
		go func() {
			for range 5 {
				<-time.After(59 * time.Second)
				_, _ = client.Read(make([]byte, 1))
			}
		}()
		began := time.Now()
		n, err := (&clientConn{Conn: conn, stall: time.Minute}).Write(make([]byte, largeBufferSize))
		if quiet := time.Since(began) - 5*59*time.Second; n != 5 || err == nil || quiet < time.Minute || quiet > 70*time.Second {
			t.Errorf("%d bytes were written, and %s after the last one: %v", n, quiet, err)
		}
	})
}
