package ui

import (
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"waypoint/api/hostnamepb"
	"waypoint/errs"
)

// visitorError refuses a page to a user with the role visitor.
type visitorError struct {
	error
	view *view
}

func (e visitorError) Unwrap() error { return e.error }

// visitorHome is the only page of a visitor.
type visitorHome struct {
	View  *view
	Sites []pageLink
	Error string
}

// showVisitorHome lists the visitor's sites. It also stands in for every page that a visitor may not see.
func (s *Server) showVisitorHome(w http.ResponseWriter, v *view) {
	page := visitorHome{View: v}
	answer, err := hostnamepb.NewHostnameServiceClient(v.conn).ListVisitable(v.ctx, &hostnamepb.ListVisitableRequest{})
	if err != nil {
		page.Error = "Your sites cannot be listed right now. You can still open them by their addresses."
	}
	for _, site := range answer.GetSites() {
		link := pageLink{host(site.GetUrl()), site.GetUrl()}
		if to, err := url.Parse(site.GetUrl()); err == nil && site.GetNeedsLogin() {
			link.Path = withQuery("/visit", "host", to.Hostname(), "path", to.Path)
		}
		page.Sites = append(page.Sites, link)
	}

	if v.URL.Path != "/" {
		w.WriteHeader(http.StatusForbidden)
	}
	s.render(w, "visitor", nil, page)
}

// Site returns the host of the app to which a login leads, or "" if it leads to a page of the UI.
func (p loginPage) Site() string {
	next, err := url.Parse(p.Next)
	if err != nil || next.Path != "/visit" {
		return ""
	}
	// Anybody can make the link, so the page repeats only what can be a host's name.
	name := next.Query().Get("host")
	if !hostName.MatchString(name) {
		return "the site"
	}
	return name
}

var hostName = regexp.MustCompile(`^[a-z0-9.-]{1,253}$`)

// visit sends the user to an app, with a ticket. The query has the app's host, and may have a path there. That
// path keeps its query and its fragment as they are written, because apps may have signed them.
func (s *Server) visit(v *view, w http.ResponseWriter) error {
	host := v.FormValue("host")
	if host == "" {
		return errs.New(errs.Invalid, "this link does not specify an app: open the app's own address")
	}
	answer, err := hostnamepb.NewHostnameServiceClient(v.conn).GetURL(v.ctx, &hostnamepb.GetURLRequest{Host: host})
	if err != nil {
		return err
	}
	withTicket, err := url.Parse(answer.GetUrl())
	if err != nil {
		return fmt.Errorf("read the URL of the app: %w", err)
	}
	wanted, fragment, hasFragment := strings.Cut(localPath(v.FormValue("path")), "#")
	link := withTicket.Scheme + "://" + withTicket.Host + wanted
	switch {
	case withTicket.RawQuery == "": // The app needs no login.
	case strings.Contains(wanted, "?"):
		link += "&" + withTicket.RawQuery
	default:
		link += "?" + withTicket.RawQuery
	}
	if hasFragment {
		link += "#" + fragment
	}
	s.leadTo(w, link)
	return nil
}

// Link returns the address that opens the workspace's URL.
func (w *workspaceParts) Link() string {
	to, err := url.Parse(w.URL)
	if err != nil || !w.Preview.NeedsLogin() {
		return w.URL
	}
	return withQuery("/visit", "host", to.Hostname(), "path", to.Path)
}
