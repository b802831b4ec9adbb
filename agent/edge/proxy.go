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

// serve answers one request. It returns when the whole answer was sent or, for one that
// has switched to another protocol, when the connection has ended.
func (e *Edge) serve(w http.ResponseWriter, r *http.Request) {
	host := hostOf(r.Host)
	x := &exchange{edge: e, host: host, route: e.route(host),
		answer: answer{ResponseWriter: w, last: &e.leaving, started: time.Now()}}
	w = &x.answer
	defer x.end(r)
	if !x.route.plain() && !x.admit(w, r) {
		return
	}
	w, r, end := limitStalls(w, r, e.cfg.Stall)
	defer end()
	proxy := httputil.ReverseProxy{
		Rewrite:    e.rewrite,
		Transport:  x,
		BufferPool: x,
		ModifyResponse: func(answer *http.Response) error {
			w.Header()["Content-Type"] = nil // the app's if it has one, and no guess otherwise
			switch {
			case answer.StatusCode < http.StatusContinue:
				return fmt.Errorf("the app has answered with status %q, which is none", answer.Status)
			case answer.StatusCode != http.StatusSwitchingProtocols:
				closeUnread(r, answer.Header)
			case unread(r):
				return errors.New("the app has switched protocols in the middle of the request")
			default:
				x.answer.begin(answer.StatusCode) // the proxy writes it to the connection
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

// rewrite makes the request for the app: with the host that the client has asked for, and
// without anything that only proxies may say about a client.
func (e *Edge) rewrite(r *httputil.ProxyRequest) {
	r.Out.URL.Scheme, r.Out.Host = "http", r.In.Host
	r.Out.URL.RawQuery = r.In.URL.RawQuery // what is valid is for the app to say
	if path, _, _ := strings.Cut(r.In.RequestURI, "?"); strings.HasPrefix(path, "/") && !strings.HasPrefix(path, "//") {
		r.Out.URL.Opaque = path // as the client has written it: "/a%2Fb|c" must not become "/a/b%7Cc"
	}
	r.Out.Trailer = r.In.Trailer // they come after the body
	removeOwnCookies(r.Out.Header)
	client, err := netip.ParseAddrPort(r.In.RemoteAddr)
	if err == nil && e.trusts(client.Addr()) {
		r.Out.Header["X-Forwarded-For"] = r.In.Header["X-Forwarded-For"]
		e.setForwarded(r)
		for _, name := range []string{"X-Forwarded-Host", "X-Forwarded-Proto"} {
			if said := r.In.Header[name]; said != nil {
				r.Out.Header[name] = said
			}
		}
		return
	}
	for name := range r.Out.Header {
		if strings.HasPrefix(name, "X-Forwarded-") || name == "X-Real-Ip" {
			delete(r.Out.Header, name)
		}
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
			panic(http.ErrAbortHandler) // the client has left
		}
		x.edge.cfg.Logger.Debug("request failed", "host", r.Host, "error", err)
		p = brokenAnswer(hostOf(r.Host))
	}
	x.refuse(w, r, p)
}
