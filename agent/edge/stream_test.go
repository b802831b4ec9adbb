package edge

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

// serving returns a cluster whose app answers with the handler.
func serving(t *testing.T, handler http.HandlerFunc) *cluster {
	t.Helper()
	c := newCluster(t, nil)
	c.deploy("d1", nil)
	c.start("i1", "d1", handler)
	c.release("d1")
	return c
}

func TestEventsArriveAtOnce(t *testing.T) {
	next := make(chan struct{})
	c := serving(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		for i := range 3 {
			fmt.Fprintf(w, "data: %d\n\n", i)
			w.(http.Flusher).Flush()
			<-next
		}
	})
	answer, err := c.client().Get("http://web.localhost/")
	must.NoError(t, err)
	defer answer.Body.Close()
	lines := bufio.NewScanner(answer.Body)
	for i := range 3 {
		if !lines.Scan() || lines.Text() != fmt.Sprint("data: ", i) || !lines.Scan() {
			t.Fatalf("event %d is %q: %v", i, lines.Text(), lines.Err())
		}
		next <- struct{}{}
	}
}

func TestTrailersReachTheClient(t *testing.T) {
	c := serving(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Trailer", "Announced")
		_, _ = io.Copy(w, r.Body)
		w.Header().Set("Announced", "1")
		w.Header().Set(http.TrailerPrefix+"Late", r.Trailer.Get("Mine"))
	})
	request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://web.localhost/", strings.NewReader("body"))
	request.ContentLength, request.Trailer = -1, http.Header{"Mine": {"2"}}
	answer, err := c.client().Do(request)
	must.NoError(t, err)
	defer answer.Body.Close()
	if body, err := io.ReadAll(answer.Body); string(body) != "body" || err != nil {
		t.Errorf("the body is %q: %v", body, err)
	}
	if answer.Trailer.Get("Announced") != "1" || answer.Trailer.Get("Late") != "2" {
		t.Errorf("the trailers are %v", answer.Trailer)
	}
}

// echo switches to a protocol that returns what it gets, and says goodbye.
func echo(w http.ResponseWriter, r *http.Request) {
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		panic(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", r.Header.Get("Upgrade"))
	_, _ = io.Copy(conn, buffered)
	_, _ = io.WriteString(conn, "bye")
}

func TestUpgradedConnectionsPassBothWays(t *testing.T) {
	c := serving(t, echo)
	conn, err := net.Dial("tcp", c.addr)
	must.NoError(t, err)
	defer conn.Close()
	must.NoError(t, conn.SetDeadline(time.Now().Add(wait.Scaled(limit))))
	fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: web.localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	in := bufio.NewReader(conn)
	answer, err := http.ReadResponse(in, nil)
	if err != nil || answer.StatusCode != http.StatusSwitchingProtocols || answer.Header.Get("Upgrade") != "websocket" {
		t.Fatalf("%v %v", answer, err)
	}
	fmt.Fprint(conn, "hello ")
	must.NoError(t, conn.(*net.TCPConn).CloseWrite())
	if got, err := io.ReadAll(in); string(got) != "hello bye" || err != nil {
		t.Errorf("got %q: %v", got, err)
	}
}

// http2Client returns a client that speaks HTTP/2 without TLS.
func (c *cluster) http2Client() *http.Client {
	client := c.client()
	transport := client.Transport.(*http.Transport)
	transport.Protocols = new(http.Protocols)
	transport.Protocols.SetUnencryptedHTTP2(true)
	return client
}

func TestAppsThatNeedHTTP2GetIt(t *testing.T) {
	c := serving(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Trailer", "Grpc-Status")
		fmt.Fprint(w, r.Proto)
		w.Header().Set("Grpc-Status", "0")
	})
	for contentType, want := range map[string]string{"application/grpc": "HTTP/2.0", "application/grpc+proto": "HTTP/2.0", "text/plain": "HTTP/1.1"} {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://web.localhost/", strings.NewReader("x"))
		request.Header.Set("Content-Type", contentType)
		request.Header.Set("Te", "trailers")
		answer, err := c.http2Client().Do(request)
		must.NoError(t, err)
		body, err := io.ReadAll(answer.Body)
		answer.Body.Close()
		if string(body) != want || err != nil || answer.Trailer.Get("Grpc-Status") != "0" {
			t.Errorf("%s: %q %v %v, want %s", contentType, body, err, answer.Trailer, want)
		}
	}
}
