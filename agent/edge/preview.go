package edge

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"waypoint/fsm/state"
)

// guardPreview gives the new route of a preview a site with the restrictions that a pull request cannot take away. It
// returns a problem if the preview is not served yet. Other routes stay as they are. The caller has locked e.mu.
func (e *Edge) guardPreview(r *route, tx *state.Tx) *problem {
	preview := tx.Preview(r.app.ref.GetProject(), r.app.ref.GetWorkspace())
	if preview == nil {
		return nil
	}
	if !preview.GetPrepared() {
		r.site = &site{isPreview: true}
		return notPrepared(r.host)
	}
	guarded := site{}
	if r.site != nil {
		guarded = *r.site
	}
	guarded.isPreview = true
	password, allow := tx.GuardSites(preview, r.app.ref.GetApp())
	if password != nil {
		// A request has only one password, so the users of the pull request do not count.
		guard := e.app(password.GetApp()).currentSite(tx, &e.cfg)
		guarded.users = guard.users
		guarded.broken = guarded.broken || guard.broken
	}
	if allow != nil {
		guard := e.app(allow.GetApp()).currentSite(tx, &e.cfg)
		guarded.guardNetworks = guard.networks
		guarded.broken = guarded.broken || guard.broken
	}
	r.site = &guarded
	return nil
}

func notPrepared(host string) *problem {
	return &problem{
		status: http.StatusServiceUnavailable,
		title:  fmt.Sprintf("The preview at %s is not ready yet.", host),
		text:   "It is served when it has been deployed and its data is prepared.",
		hint:   `See "waypoint preview list".`,
	}
}

// needsLogin returns the answer for a visitor who has no ticket. It links to the web UI instead of
// redirecting there, because not every visitor can reach the UI.
func (e *Edge) needsLogin(to *route, r *http.Request) *problem {
	p := &problem{
		status: http.StatusForbidden,
		title:  fmt.Sprintf("The site at %s needs a login.", to.host),
		text:   "Log in with the account that you were invited to.",
		hint: fmt.Sprintf(`Developers can also open it with "waypoint open -workspace=%s -app=%s".`,
			to.app.ref.GetWorkspace(), to.app.ref.GetApp()),
	}
	if e.cfg.WebURL == nil {
		return p
	}
	path := withoutTicket(r)
	if r.Method == http.MethodPost {
		// The browser would come back with a GET, which the app would take for an empty form.
		p.text = "Your form has not reached the site. Log in in a new tab, and then reload this page to send the form again."
		p.loginInNewTab = true
		path = "/"
	}
	if base := e.cfg.WebURL(); base != "" {
		query := url.Values{"host": {to.host}, "path": {path}} // The script loginScript appends to the last of them.
		p.login = strings.TrimRight(base, "/") + "/visit?" + query.Encode()
	}
	return p
}

// turnRobotsAway marks the answer of a preview as not to be indexed. It reports whether it has answered the request,
// which it does for /robots.txt. That needs no password, because robots take a refusal as permission (RFC 9309).
func (x *exchange) turnRobotsAway(w http.ResponseWriter, r *http.Request) bool {
	x.answer.noIndex = x.route.site != nil && x.route.site.isPreview
	if !x.answer.noIndex || r.URL.Path != "/robots.txt" {
		return false
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(http.StatusOK)
	_, _ = io.WriteString(w, "User-agent: *\nDisallow: /\n") // It fails only if the client has left.
	return true
}
