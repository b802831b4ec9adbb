package ui

import (
	"strings"

	"waypoint/errs"
)

// dialog is a form that says what an action does before the user starts it. The dialog is built again when the form
// is sent, so all of its checks apply then too.
type dialog struct {
	Title, Button string
	Back          pageLink
	Effects       []string
	Warnings      []string
	Links         []pageLink // lead to choices that need no form
	Fields        []dialogField
	Question      string    // stands right above the button
	Other         *pageLink // leads to another way, if there is one
	// Name is what the user must type, if the action replaces data or may interrupt something.
	Name string
	// Subject identifies what the user has been told about. If it has changed when the form is sent, as for a
	// database that was made again under its name, the user is asked again.
	Subject string
	Error   string
	// Progress is shown while run works, if that takes long. The browser then waits for up to formLimit.
	Progress string
	// run starts the action, and returns the address of the page to show next.
	run func() (string, error)
}

// pageLink leads to a page.
type pageLink struct{ Text, Path string }

// dialogField is a text field, unless it has options or is a checkbox.
type dialogField struct {
	Name, Label, Hint, Value  string
	Options                   []dialogOption
	Checkbox                  bool
	Secret, Multiline, IsTime bool
}

// TimeStep returns the precision of a field for a time, in seconds. Only points of the journal need more than that.
func (f dialogField) TimeStep() string {
	if strings.Contains(f.Value, ".") {
		return "any"
	}
	return "1"
}

type dialogOption struct{ Value, Text string }

// dialogForm returns the form that shows and runs a dialog for developers.
func dialogForm(path string, build func(*view) (*dialog, error)) form {
	return anyRoleDialogForm(path, func(v *view) (*dialog, error) {
		if err := v.developersOnly(); err != nil {
			return nil, err
		}
		return build(v)
	})
}

// anyRoleDialogForm is dialogForm for a dialog that viewers may use too.
func anyRoleDialogForm(path string, open func(*view) (*dialog, error)) form {
	load := func(v *view) (any, error) { return open(v) }
	send := func(v *view) (string, any, error) {
		d, err := open(v)
		if err != nil {
			return "", nil, err
		}
		next, err := d.submit(v)
		if err != nil {
			d.Error = message(err)
			return "", d, err
		}
		return next, nil, nil
	}
	return form{path, "dialog", load, send}
}

func (d *dialog) submit(v *view) (string, error) {
	if v.PostFormValue("subject") != d.Subject {
		return "", errs.New(errs.Conflict,
			"%s has changed since you opened this page, so nothing was done: review this page again", d.Back.Text)
	}
	if d.Name != "" && strings.TrimSpace(v.PostFormValue("confirm")) != d.Name {
		return "", errs.New(errs.Invalid, "the name does not match, so nothing was done: type %s to continue", d.Name)
	}
	return d.run()
}

// Patience returns formLimit in milliseconds, for form.js.
func (*dialog) Patience() int64 { return formLimit.Milliseconds() }

// warn adds a warning, unless it is empty.
func (d *dialog) warn(text string) {
	if text != "" {
		d.Warnings = append(d.Warnings, capital(text))
	}
}
