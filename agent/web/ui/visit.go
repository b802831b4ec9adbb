package ui

import (
	"fmt"
	"net/http"
	"net/url"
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
