package edge

import (
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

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
	began   time.Time    // when the answer began; zero if there is no answer yet
	status  int
	bytes   uint64 // how much of the body has been written
	// copyWait is how long the answer has waited for the copies of volumes.
	copyWait time.Duration
	noIndex  bool // the answer tells robots to stay away
	pending  pending
}

// Unwrap is for http.ResponseController.
func (a *answer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (a *answer) WriteHeader(status int) {
	if status < http.StatusOK {
		a.writeInformational(status)
		return
	}
	a.begin(status)
	if a.noIndex {
		a.Header().Set("X-Robots-Tag", "noindex, nofollow")
	}
	if a.last.Load() {
		a.Header().Set("Connection", "close") // With HTTP/2, the client gets a GOAWAY frame instead.
	}
	a.ResponseWriter.WriteHeader(status)
}

// writeInformational sends a status below 200, after which the proxy clears the header.
func (a *answer) writeInformational(status int) {
	if status == http.StatusContinue {
		return // Package net/http sends this status by itself when the body is read.
	}
	// If the client leaves, the HTTP/2 server of net/http can read the header after WriteHeader has returned, and a change
	// would then end the process. The server reads a copy only if it must remove a field such as this one.
	a.Header()["Content-Length"] = nil
	a.ResponseWriter.WriteHeader(status)
	delete(a.Header(), "Content-Length")
}

// Write implements http.ResponseWriter.
func (a *answer) Write(p []byte) (int, error) {
	n, err := a.ResponseWriter.Write(p)
	a.bytes += uint64(n)
	return n, err
}

func (a *answer) begin(status int) {
	a.status = status
	a.began = time.Now()
	a.pending.resolve(status, a.started)
}

// end releases the request's backend and records how the request was answered.
func (x *exchange) end(r *http.Request) {
	if x.socket != nil {
		x.socket.Close()
	}
	instance := ""
	if x.backend != nil {
		instance = x.backend.instance.Load().GetId()
	}
	x.leave()
	x.endUse()
	x.edge.buffers.refund(x.charged)
	x.answer.pending.resolve(0, x.answer.started)
	if x.route.app != nil {
		x.route.app.outliers.observe(r, &x.answer, x.failure)
		x.route.app.metrics.observe(&x.answer, x.failure)
	}
	if x.route.log == nil {
		return
	}
	method := r.Method[:min(len(r.Method), maxMethod)]
	method = strings.ToValidUTF8(method, "?") // With HTTP/2, a method can contain any bytes.
	path := r.URL.EscapedPath()
	path = path[:min(len(path), maxPath)]
	// The concatenation copies both with one allocation. The originals are parts of the request's whole first
	// line, which the log must not keep in memory.
	text := method + path
	client, _ := x.edge.clientAddr(r)
	logged := &logspb.Request{
		Method:     text[:len(method)],
		Path:       text[len(method):],
		Host:       x.route.host,
		Client:     client.String(),
		Status:     uint32(x.answer.status),
		Bytes:      x.answer.bytes,
		DurationNs: int64(time.Since(x.answer.started)),
		CopyWaitNs: int64(x.answer.copyWait),
		InstanceId: instance,
		Failure:    x.failure,
	}
	if hasCredentials(r) {
		logged.HasCredentials = proto.Bool(true)
	}
	x.route.log.Add(logged)
}

// hasCredentials reports whether a request has brought the app credentials of its own. The password of a whole site does not
// count, because checkPassword has removed it, and nor does the cookie of Waypoint's login.
func hasCredentials(r *http.Request) bool {
	for _, name := range [...]string{"Authorization", "X-Api-Key", "X-Auth-Token"} {
		if r.Header[name] != nil {
			return true
		}
	}
	return len(withoutOwnCookies(r.Header["Cookie"])) > 0
}

// clientAddr returns the IP address of a request's client, which is the last hop that is not a trusted proxy.
// If a trusted proxy has named its client by something other than an address, clientAddr returns the address of
// the proxy, and false.
func (e *Edge) clientAddr(r *http.Request) (client netip.Addr, known bool) {
	remote, _ := netip.ParseAddrPort(r.RemoteAddr) // Package net/http has made this address, so it is valid.
	client = remote.Addr().Unmap().WithZone("")
	hops := r.Header["X-Forwarded-For"]
	if len(hops) == 0 || !e.trusts(client) {
		return client, true
	}
	hops = strings.Split(strings.Join(hops, ","), ",")
	for i := len(hops) - 1; i >= 0 && e.trusts(client); i-- {
		hop, err := netip.ParseAddr(strings.TrimSpace(hops[i]))
		if err != nil {
			withPort, err := netip.ParseAddrPort(strings.TrimSpace(hops[i])) // Azure's gateways add the port.
			if err != nil {
				return client, false
			}
			hop = withPort.Addr()
		}
		client = hop.Unmap().WithZone("") // The zone is dropped, because it could be any text.
	}
	return client, true
}
