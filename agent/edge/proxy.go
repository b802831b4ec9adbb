package edge

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"strings"
	"time"
)

// serve answers one request. It returns when the whole answer has been sent or, if the request
// has switched to another protocol, when the connection has ended.
func (e *Edge) serve(w http.ResponseWriter, r *http.Request) {
	host := hostOf(r.Host)
	x := &exchange{
		edge:   e,
		in:     r,
		host:   host,
		route:  e.route(host),
		answer: answer{ResponseWriter: w, last: &e.leaving, started: time.Now()},
	}
	x.deadline = x.answer.started.Add(e.cfg.Wait)
	w = &x.answer
	defer x.end(r)
	isPlain := x.route.plain() && !hasTicket(r)
	if !isPlain && !x.admit(w, r) {
		return
	}
	if x.visitor != nil {
		ctx, stop := x.visitor.watch(r.Context())
		defer stop()
		r = r.WithContext(ctx)
	}
	x.answer.pending = newPending(x.route, r)
	w, r, end := limitStalls(w, r, e.cfg.Stall)
	defer end()
	proxy := httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			e.rewrite(r)
			x.rewriteForLogin(r.Out)
		},
		Transport:  x,
		BufferPool: x,
		ModifyResponse: func(answer *http.Response) error {
			// The nil value keeps net/http from guessing a type. The proxy adds the app's type if it has one.
			w.Header()["Content-Type"] = nil
			x.guardAnswer(answer)
			switch {
			case answer.StatusCode < http.StatusContinue:
				return fmt.Errorf("the app has answered with status %q, which is none", answer.Status)
			case answer.StatusCode != http.StatusSwitchingProtocols:
				closeUnread(r, answer.Header)
			case bodyUnread(r):
				return errors.New("the app has switched protocols in the middle of the request")
			default:
				// The proxy writes this answer directly to the connection, without calling WriteHeader.
				x.answer.begin(answer.StatusCode)
			}
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, out *http.Request, err error) {
			closeUnread(r, w.Header())
			if p := brokenBody(r); p != nil {
				err = p
			}
			x.fail(w, out, err)
		},
		ErrorLog: e.server.ErrorLog,
	}
	if x.route.compresses(r) {
		e.encoders.compress(w, r, proxy.ServeHTTP)
		return
	}
	proxy.ServeHTTP(w, r)
}

// rewrite makes the request for the app. It keeps the host that the client has asked for, and removes
// the headers about the client that only a trusted proxy may send.
func (e *Edge) rewrite(r *httputil.ProxyRequest) {
	r.Out.URL.Scheme = "http"
	r.Out.Host = r.In.Host
	// ReverseProxy has removed the parameters that it cannot parse, but only the app decides what is valid.
	r.Out.URL.RawQuery = r.In.URL.RawQuery
	if hasTicket(r.In) {
		r.Out.URL.RawQuery = removeTicket(r.In.URL.RawQuery)
	}
	path, _, _ := strings.Cut(r.In.RequestURI, "?")
	if strings.HasPrefix(path, "/") && !strings.HasPrefix(path, "//") {
		// The app gets the path as the client has written it: "/a%2Fb|c" must not become "/a/b%7Cc".
		r.Out.URL.Opaque = path
	}
	// The requests share the map, because the values of trailers arrive only after the body.
	r.Out.Trailer = r.In.Trailer
	if r.Out.Trailer != nil && r.Out.Body != nil {
		r.Out.Body = trailerFilter{r.Out.Body, r.Out.Trailer}
	}
	removeOwnCookies(r.Out.Header)
	client, err := netip.ParseAddrPort(r.In.RemoteAddr)
	isTrusted := err == nil && e.trusts(client.Addr())
	removeForged(r.Out.Header, isTrusted)
	if isTrusted {
		r.Out.Header["X-Forwarded-For"] = r.In.Header["X-Forwarded-For"]
		e.setForwarded(r)
		for _, name := range []string{"X-Forwarded-Host", "X-Forwarded-Proto"} {
			if values := r.In.Header[name]; values != nil {
				r.Out.Header[name] = values
			}
		}
		return
	}
	e.setForwarded(r)
}

func (e *Edge) setForwarded(r *httputil.ProxyRequest) {
	r.SetXForwarded()
	if r.In.TLS == nil && e.secure(r.In) {
		r.Out.Header.Set("X-Forwarded-Proto", "https")
	}
}

// fail answers a request that no app has answered.
func (x *exchange) fail(w http.ResponseWriter, r *http.Request, err error) {
	var p *problem
	if !errors.As(err, &p) {
		if r.Context().Err() != nil {
			panic(http.ErrAbortHandler) // The client has left.
		}
		x.edge.cfg.Logger.Debug("request failed", "host", r.Host, "error", err)
		p = brokenAnswer(hostOf(r.Host))
	}
	x.refuse(w, r, p)
}
