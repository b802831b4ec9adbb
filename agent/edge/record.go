package edge

import (
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"waypoint/api/logspb"
)

// Limits for what is kept of a request, in bytes.
const (
	maxMethod = 20
	maxPath   = 1024
)

// answer is what a client gets for a request. It implements http.ResponseWriter.
type answer struct {
	http.ResponseWriter
	last    *atomic.Bool // whether the connection ends with this answer
	started time.Time    // when the request's header had arrived
	began   time.Time    // when the answer began; zero: there is none
	status  int
	bytes   uint64 // of the body
}

// Unwrap is for http.ResponseController.
func (a *answer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (a *answer) WriteHeader(status int) {
	if status == http.StatusContinue {
		return // net/http sends it when the body is read
	}
	if status >= http.StatusOK {
		a.begin(status)
		if a.last.Load() {
			a.Header().Set("Connection", "close") // with HTTP/2 the client gets a GOAWAY frame
		}
	}
	a.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (a *answer) Write(p []byte) (int, error) {
	n, err := a.ResponseWriter.Write(p)
	a.bytes += uint64(n)
	return n, err
}

func (a *answer) begin(status int) { a.status, a.began = status, time.Now() }

// end ends the request's stay at its backend and records how it was answered.
func (x *exchange) end(r *http.Request) {
	instance := ""
	if x.backend != nil {
		instance = x.backend.id
	}
	x.leave()
	if x.route.app != nil {
		x.route.app.metrics.observe(&x.answer, x.failure)
	}
	if x.route.log == nil {
		return
	}
	// A copy, because these are parts of a string with all of the request's first line.
	method, path := r.Method, r.URL.EscapedPath()
	method = strings.ToValidUTF8(method[:min(len(method), maxMethod)], "?") // with HTTP/2 it can be anything
	path = path[:min(len(path), maxPath)]
	text := method + path
	client, _ := x.edge.clientAddr(r)
	x.route.log.Add(&logspb.Request{
		Method: text[:len(method)], Path: text[len(method):], Host: x.route.host, Client: client.String(),
		Status: uint32(x.answer.status), Bytes: x.answer.bytes, DurationNs: int64(time.Since(x.answer.started)),
		InstanceId: instance, Failure: x.failure,
	})
}

// clientAddr returns the IP address of a request's client: the last one that is not a trusted
// proxy's. If a proxy has written something else in its place, it returns that proxy's, and false.
func (e *Edge) clientAddr(r *http.Request) (client netip.Addr, known bool) {
	remote, _ := netip.ParseAddrPort(r.RemoteAddr) // net/http has made it
	client = remote.Addr().Unmap().WithZone("")
	hops := r.Header["X-Forwarded-For"]
	if len(hops) == 0 || !e.trusts(client) {
		return client, true
	}
	hops = strings.Split(strings.Join(hops, ","), ",")
	for i := len(hops) - 1; i >= 0 && e.trusts(client); i-- {
		hop, err := netip.ParseAddr(strings.TrimSpace(hops[i]))
		if err != nil {
			withPort, err := netip.ParseAddrPort(strings.TrimSpace(hops[i])) // as Azure's gateways write it
			if err != nil {
				return client, false
			}
			hop = withPort.Addr()
		}
		client = hop.Unmap().WithZone("") // which could be any text
	}
	return client, true
}
