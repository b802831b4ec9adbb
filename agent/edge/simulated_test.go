package edge

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"waypoint/api/deploymentpb"
)

// simulatedApp answers requests in memory, so that tests can count in the time of a synctest bubble.
type simulatedApp struct {
	idle      time.Duration // after which it closes a connection
	roundTrip time.Duration // for which requests are still sent to a connection that it has closed
}

func (a simulatedApp) serve(conn net.Conn) {
	defer conn.Close()
	for in := bufio.NewReader(conn); conn.SetReadDeadline(time.Now().Add(a.idle)) == nil; {
		if _, err := http.ReadRequest(in); err != nil {
			break
		}
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
	}
	_ = conn.SetReadDeadline(time.Now().Add(a.roundTrip))
	_, _ = io.Copy(io.Discard, conn)
}

// simulate returns a cluster without sockets that has one instance of the app.
func simulate(t *testing.T, app simulatedApp) *cluster {
	c := unstarted(t, nil)
	t.Cleanup(func() { _ = c.edge.Close() })
	c.simulatedApp = app
	c.deploy("d1", nil)
	c.reachable("i1", inMemory)
	c.attach(&deploymentpb.Instance{Id: "i1", DeploymentId: "d1", ChildPid: 1})
	c.release("d1")
	return c
}

// post hands a request to the edge and returns the status of its answer.
func (c *cluster) post() int {
	answer := httptest.NewRecorder()
	c.edge.serve(answer, httptest.NewRequestWithContext(c.t.Context(), http.MethodPost, "http://web.localhost/", nil))
	return answer.Code
}
