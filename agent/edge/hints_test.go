package edge

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"golang.org/x/net/http2"

	"waypoint/api/nodepb"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

// The race detector reports the fault. Without it, the process ends now and then with "concurrent map iteration and
// map write".
func TestClientLeavesDuringEarlyHints(t *testing.T) {
	c := newCluster(t, nil)
	c.deploy("d1", nil)
	c.start("i1", "d1", func(w http.ResponseWriter, _ *http.Request) {
		for i := range 200 {
			w.Header().Set(fmt.Sprint("X-Hint-", i), strings.Repeat("x", 200))
		}
		for range 5 {
			w.WriteHeader(http.StatusEarlyHints)
		}
	})
	c.release("d1")
	for range 30 {
		leaveAtFirstHeader(t, c.addr)
	}
	wait.For(t, limit, "the requests to end", func() bool {
		return c.edge.requests(&nodepb.DrainRequest{DeploymentId: "d1"}) == 0
	})
	if status, body := c.get("http://web.localhost/"); status != http.StatusOK {
		t.Errorf("the next client got %d %q", status, body)
	}
}

// leaveAtFirstHeader sends requests with HTTP/2, and closes the connection as soon as an answer begins.
func leaveAtFirstHeader(t *testing.T, addr string) {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	must.NoError(t, err)
	defer conn.Close()
	_, err = conn.Write(requestsHTTP2(t)[0])
	must.NoError(t, err)
	framer := http2.NewFramer(nil, conn)
	for {
		frame, err := framer.ReadFrame()
		must.NoError(t, err)
		if frame.Header().Type == http2.FrameHeaders {
			return
		}
	}
}
