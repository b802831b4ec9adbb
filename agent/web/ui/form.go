package ui

import (
	"net/http"
	"net/url"
	"strings"
	"time"
	"unicode/utf8"

	"waypoint/database/primary"
	"waypoint/errs"
)

// formLimit is how long the answer to a form may take. The slowest one is that of a switchover.
const formLimit = primary.SwitchoverLimit + 15*time.Second

// form is a page with a form. The page is not updated while somebody fills the form in. If the input is
// refused, the form is shown again with what was entered.
type form struct {
	path     string // pattern of http.ServeMux; the form is sent to the same address
	template string
	load     func(v *view) (any, error)
	// submit returns the address of the page to show next. To show the form again, submit returns an empty address and
	// the data for the form's template. The error then decides the HTTP status.
	submit func(v *view) (next string, data any, err error)
}

func forms() []form {
	return []form{
		{"/p/{project}/{app}/scale", "scale", loadScale, submitScale},
		{"/p/{project}/{app}/config/variable", "variable", loadVariable, submitVariable},
		{"/p/{project}/{app}/config/env", "env", loadEnv, submitEnv},
		{"/projects/{project}/secrets", "secrets", loadSecrets, showSecret},
		{"/projects/{project}/webhook", "webhook", loadWebhook, renewWebhook},
		{"/projects/{project}/add/{kind}", "snippet", loadSnippet, submitSnippet},
		dialogForm("/projects/{project}/delete", deleteDialog),
		dialogForm("/projects/{project}/staging", stagingDialog),
		dialogForm("/projects/{project}/refresh", refreshDialog),
		dialogForm("/projects/{project}/fork-access", forkAccessDialog),
		dialogForm("/projects/{project}/previews", previewsDialog),
		adminDialog("/projects/{project}/allow", allowDialog),
		dialogForm("/p/{project}/{app}/config/undo", undoValueDialog),
		dialogForm("/projects/{project}/restore/choose", chooseRestoreDialog),
		dialogForm("/projects/{project}/restore", restoreDialog),
		dialogForm("/projects/{project}/restore/test", testRestoreDialog),
		dialogForm("/projects/{project}/rehearse", rehearseDialog),
		dialogForm("/projects/{project}/update", updateDialog),
		dialogForm("/projects/{project}/weekly", weeklyDialog),
		dialogForm("/data/{project}/database/{name}/replace", replaceDatabaseDialog),
		dialogForm("/data/{project}/database/{name}/switchover", switchoverDialog),
		dialogForm("/data/{project}/volume/{name}/restore", chooseBackupDialog),
		dialogForm("/data/{project}/volume/{name}/restore/confirm", restoreVolumeDialog),
		dialogForm("/data/{project}/volume/{name}/find", findFileDialog),
		dialogForm("/data/{project}/volume/{name}/move", moveVolumeDialog),
		dialogForm("/machines/{name}/drain", drainDialog),
		dialogForm("/machines/{name}/reboot", rebootDialog),
		dialogForm("/p/{project}/{app}/maintenance/end", endMaintenanceDialog),
		dialogForm("/jobs/{id}/consent", consentDialog),
		dialogForm("/jobs/{id}/abandon", abandonRevertDialog),
		adminDialog("/projects/{project}/confine", confineDialog),
		adminDialog("/cluster/patch", patchDialog),
		adminDialog("/cluster/patch/cancel", cancelPatchDialog),
		adminDialog("/cluster/patch/window", patchWindowDialog),
		adminDialog("/cluster/servers/{name}/resume", resumeServerDialog),
		adminDialog("/cluster/clock", acceptClockDialog),
		adminDialog("/cluster/upgrade/finalize", finalizeUpgradeDialog),
		adminDialog("/cluster/upgrade/hold", holdUpgradeDialog),
		adminDialog("/cluster/upgrade/hold/cancel", cancelHoldDialog),
		adminDialog("/cluster/mark", clearMarkDialog),
		adminDialog("/cluster/certificate", addCertificateDialog),
		adminDialog("/cluster/authority", replaceAuthorityDialog),
		dialogForm("/start/domain", domainDialog),
		dialogForm("/start/https", httpsDialog),
		dialogForm("/start/bucket", bucketDialog),
		dialogForm("/start/patching", patchingDialog),
		{"/access/new", "newtoken", loadNewToken, submitNewToken},
		{"/access/invite", "newtoken", loadInvite, submitInvite},
		{passkeysPath, "passkeys", loadPasskeys, submitNewPasskey},
		anyRoleDialogForm("/access/{id}/remove", removePersonDialog),
		{"/cluster/notifications/new", "newtarget", loadNewTarget, submitNewTarget},
		{"/new", "source", loadSource, submitSource},
		dialogForm("/new/templates/repository", catalogDialog),
		{"/projects/{project}/source", "source", loadSource, submitSource},
		{"/projects/{project}/deploy", "deploy", loadDeploy, submitDeploy},
		{"/cluster/upgrade", "upgrade", loadUpgrade, submitUpgrade},
	}
}

// page returns the page that shows the form.
func (f form) page() page {
	return page{path: f.path, template: f.template, load: f.load, stream: stayOpen}
}

// handleForm returns the handler of a submitted form.
func (s *Server) handleForm(f form) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		v, err := s.view(r)
		if err != nil {
			s.fail(w, r, nil, err)
			return
		}
		// If this fails, the shorter limit of the HTTP server stays.
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(formLimit))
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
	return errs.New(errs.PermissionDenied,
		"your role, viewer, does not allow this: ask an administrator for a token with the role developer")
}

// projectManagersOnly is developersOnly for a form that changes what the workspaces of a project share.
func (v *view) projectManagersOnly() error {
	if len(v.Limit()) > 0 {
		return errs.New(errs.PermissionDenied, "this affects all workspaces, and your token is limited to %s: "+
			"ask somebody whose token is for the whole project", v.Limit())
	}
	return v.developersOnly()
}

// postedForm returns the fields of a submitted form. Unlike PostFormValue, it does not take an unreadable form for an
// empty one.
func postedForm(v *view) (url.Values, error) {
	if err := v.ParseForm(); err != nil {
		return nil, errs.New(errs.Invalid, "the form cannot be read: %w", err)
	}
	for name := range v.PostForm {
		if !utf8.ValidString(name + "=" + v.PostForm.Get(name)) {
			return nil, errs.New(errs.Invalid, "the form has text that is not UTF-8")
		}
	}
	return v.PostForm, nil
}

// entered returns the text of a field if the form was sent, and otherwise its first value. A link cannot fill it in.
func entered(v *view, name, first string) string {
	if v.Method != http.MethodPost {
		return first
	}
	return strings.TrimSpace(v.PostFormValue(name))
}
