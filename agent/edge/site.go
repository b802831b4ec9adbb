package edge

import (
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"waypoint/api/hostnamepb"
	"waypoint/fsm/state"
)

// site is a row of the state, made ready for requests.
type site struct {
	row      *hostnamepb.Site
	networks []netip.Prefix
	users    *users // nil: visitors need no password
	broken   bool   // the row could not be read, so nobody gets in
}

// currentSite returns nil if the app has none. The caller has locked Edge.mu.
func (a *app) currentSite(tx *state.Tx, cfg *Config) *site {
	row := tx.Site(a.ref)
	switch {
	case row == nil:
		a.site = nil
	case a.site == nil || a.site.row != row || a.site.broken:
		var err error
		if a.site, err = readSite(row, cfg); err != nil {
			cfg.Logger.Error("cannot read the rules of a url block", "project", a.ref.GetProject(), "app", a.ref.GetApp(), "error", err)
			a.site = &site{row: row, broken: true}
		}
	}
	return a.site
}

func readSite(row *hostnamepb.Site, cfg *Config) (*site, error) {
	s := &site{row: row}
	for _, text := range row.GetRules().GetAllow() {
		network, err := hostnamepb.ParseNetwork(text)
		if err != nil {
			return nil, err
		}
		s.networks = append(s.networks, network)
	}
	if len(row.GetSealedHtpasswd()) == 0 {
		return s, nil
	}
	lines, err := cfg.Open(row.GetSealedHtpasswd(), state.SiteAAD(row.GetApp()))
	if err != nil {
		return nil, fmt.Errorf("open htpasswd: %w", err)
	}
	s.users, err = newUsers(string(lines))
	return s, err
}

// plain reports whether all requests go to the route's instances, with nothing to check.
func (r *route) plain() bool {
	return r.site == nil && !r.private && r.redirect == "" && r.path == "" && len(r.paths) == 0
}

// admit leads the request to the route of its path, and reports whether it may go to an instance. If not, it has answered.
func (x *exchange) admit(w http.ResponseWriter, r *http.Request) bool {
	if x.route.redirect != "" {
		x.redirect(w, r)
		return false
	}
	p := x.followPath(r)
	if p == nil && x.route.site != nil {
		p = x.check(w, r)
	}
	if p != nil {
		x.refuse(w, r, p)
		return false
	}
	return !x.route.private || x.edge.admit(w, r, x.host)
}

// check returns why the site keeps a request from its app, nil if it does not. Those whom the networks keep out cannot try
// passwords.
func (x *exchange) check(w http.ResponseWriter, r *http.Request) *problem {
	s := x.route.site
	if s.broken {
		return unreadableRules(x.host)
	}
	if len(s.networks) > 0 {
		client, known := x.edge.clientAddr(r)
		if !known || !slices.ContainsFunc(s.networks, func(n netip.Prefix) bool { return n.Contains(client) }) {
			return otherNetwork(x.host, client, known)
		}
	}
	if s.users != nil {
		if p := x.checkPassword(w, r, s.users); p != nil {
			return p
		}
	}
	if m := s.row.GetMaintenance(); m != nil && !x.route.numbered {
		w.Header().Set("Retry-After", strconv.FormatInt(m.GetRetryAfter().GetSeconds(), 10))
		return inMaintenance(x.host)
	}
	return nil
}

// restricts reports whether the site keeps anybody out.
func (s *site) restricts() bool {
	return s != nil && (s.broken || s.users != nil || len(s.networks) > 0)
}

// follow takes the newest route of a request that was admitted, and returns why it cannot go there. The app may have been
// closed while the request waited.
func (x *exchange) follow(newest *route) *problem {
	before := x.route
	x.route = newest
	if newest.site.restricts() && (!before.site.restricts() || before.app != newest.app) {
		return closedMeanwhile(x.host)
	}
	return newest.problem
}

// refuse answers with a problem, or with the app's own page for it.
func (x *exchange) refuse(w http.ResponseWriter, r *http.Request, p *problem) {
	page := ""
	if s := x.route.site; s != nil && !s.broken && p.status >= http.StatusInternalServerError {
		page = s.row.GetRules().GetErrorPage()
		if p.reason == maintenance {
			page = s.row.GetRules().GetMaintenancePage()
		}
	}
	x.failure = p.reason
	if page == "" {
		p.write(w, r)
		return
	}
	p.setHeader(w.Header())
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Length", strconv.Itoa(len(page)))
	w.WriteHeader(p.status)
	_, _ = io.WriteString(w, page) // the client has left
}

// redirect sends a client to the same path and query at the route's other host: over HTTPS, unless it is one of this cluster that
// visitors reach without.
func (x *exchange) redirect(w http.ResponseWriter, r *http.Request) {
	e, host := x.edge, x.route.redirect
	base := "https://" + host + "/"
	known, _ := e.cfg.Store.Read().FindHost(host)
	// The domains of other projects do not count: any project can add one, also one that leads to a site elsewhere.
	if known != nil && (state.IsLabel(known.GetName()) || known.GetApp().GetProject() == x.route.app.ref.GetProject()) {
		url := e.URL(host)
		if proxyHasTLS := r.TLS == nil && e.secure(r); !proxyHasTLS || strings.HasPrefix(url, "https:") {
			base = url
		}
	}
	target := r.RequestURI
	if !strings.HasPrefix(target, "/") { // a whole URL, as clients send it to proxies
		target = r.URL.RequestURI()
	}
	w.Header().Set("Location", base+strings.TrimPrefix(target, "/"))
	w.WriteHeader(http.StatusPermanentRedirect)
}
