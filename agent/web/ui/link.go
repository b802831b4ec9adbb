package ui

import (
	"net/http"

	"waypoint/api/authpb"
	"waypoint/client"
	"waypoint/errs"
	"waypoint/internal/token"
)

// linkPage asks the user to confirm the login with a link. So programs that preview links do not use it up, and nobody
// is logged in as another person without seeing that.
type linkPage struct{ Token, Subject string }

// showLink answers a link from token.LoginLink.
func (l logins) showLink(w http.ResponseWriter, r *http.Request, text string) {
	ctx := client.WithToken(l.s.callContext(r), text)
	user, err := authpb.NewAuthClient(l.s.cfg.Conn).WhoAmI(ctx, &authpb.WhoAmIRequest{})
	if errs.Is(err, errs.Unauthenticated) {
		err = errs.New(errs.Unauthenticated, `this link has been used or has expired: "waypoint ui -link" prints another one`)
	}
	if err != nil {
		l.failed(w, r, loginPage{Next: "/"}, err)
		return
	}
	l.s.render(w, "link", nil, linkPage{Token: text, Subject: user.GetSubject()})
}

// move takes the user's login to the UI in the cluster's domain, to which the browser would not send this cookie.
func (s *Server) move(v *view, w http.ResponseWriter) error {
	if v.User.GetUiUrl() == "" {
		return errs.New(errs.Conflict, "the UI has no certificate in the cluster's domain: turn on HTTPS first")
	}
	link, err := token.LoginLink(v.ctx, authpb.NewAuthClient(v.changes()), v.User.GetUiUrl())
	if err != nil {
		return err
	}
	s.leadTo(w, link)
	return nil
}

// leadTo sends the browser to another origin. After a form, "form-action 'self'" would forbid a redirect there.
func (s *Server) leadTo(w http.ResponseWriter, link string) {
	w.Header().Set("Refresh", "0; url="+link)
	s.render(w, "visit", nil, link)
}
