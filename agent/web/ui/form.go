package ui

import (
	"net/http"

	"waypoint/errs"
)

// form is a page with a form. It is not replaced while somebody fills it in. If it is refused, it is
// shown again with what was entered.
type form struct {
	path     string // pattern of http.ServeMux; the form is sent to the same address
	template string
	load     func(v *view) (any, error)
	// submit returns the address of the page to show next. Without one, it returns what the form's own
	// page then shows, and the error that it is to be shown with.
	submit func(v *view) (next string, data any, err error)
}

func forms() []form {
	return []form{
		{"/p/{project}/{app}/scale", "scale", loadScale, submitScale},
		{"/p/{project}/{app}/config/variable", "variable", loadVariable, submitVariable},
		{"/access/new", "newtoken", loadNewToken, submitNewToken},
		{"/cluster/notifications/new", "newtarget", loadNewTarget, submitNewTarget},
		{"/cluster/upgrade", "upgrade", loadUpgrade, submitUpgrade},
	}
}

// page returns the page of the form for reading.
func (f form) page() page {
	return page{path: f.path, template: f.template, load: f.load, stream: func(_ *Server, v *view, conn *socket, _ page) error {
		<-conn.CloseRead(v.ctx).Done()
		return nil
	}}
}

// send answers with what a form leads to.
func (s *Server) send(f form) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		v, err := s.view(r)
		if err != nil {
			s.fail(w, r, nil, err)
			return
		}
		next, data, err := f.submit(v)
		switch {
		case err != nil && (data == nil || errs.Is(err, errs.Unauthenticated)):
			s.fail(w, r, v, err)
			return
		case next != "":
			http.Redirect(w, r, next, http.StatusSeeOther)
			return
		case err != nil:
			w.WriteHeader(status(err))
		}
		s.render(w, f.template, v, data)
	}
}

// developersOnly refuses a form to users who could not send it.
func (v *view) developersOnly() error {
	if v.Developer() {
		return nil
	}
	return errs.New(errs.PermissionDenied, "your role, viewer, does not allow this: ask an administrator for a token with the role developer")
}
