package runner

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"waypoint/api/hostnamepb"
	"waypoint/errs"
	"waypoint/internal/access"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

// checkRules refuses a deployment that anybody could reach although its url block restricts access.
func checkRules(app *projectfile.App, plan *plugin.Plan) error {
	if app.Rules.Restricts() && !plan.Entrypoint {
		return errUnprotected(app)
	}
	return nil
}

func errUnprotected(app *projectfile.App) error {
	return errs.New(errs.Invalid, "app %s runs without the entrypoint, so its requests do not pass the URL service: "+
		"remove login, htpasswd and allow from its url block, or use the entrypoint", app.Name)
}

// setRules tells the cluster what the url block says about requests.
func (s *deployStage) setRules(ctx context.Context) error {
	if !s.hadRules && proto.Size(s.app.Rules) == 0 {
		return nil
	}
	if s.hadRules && s.replay != nil {
		return nil // A restore must not bring back a password that has been changed since.
	}
	sites := hostnamepb.NewSiteServiceClient(s.Conn)
	set := sites.SetRules
	if s.app.Rules.GetLogin() {
		set = sites.SetLoginRules
	}
	_, err := set(ctx, &hostnamepb.SetRulesRequest{App: s.ref(), Fence: s.Fence, Rules: s.app.Rules})
	if errs.Is(err, errs.Unimplemented) && s.app.Rules.GetLogin() {
		return access.LoginUnsupported()
	}
	if errs.Is(err, errs.Unimplemented) {
		return errs.New(errs.Unimplemented, "htpasswd, allow, compress and pages in a url block need release 0.2 "+
			"on all servers: see \"waypoint operator upgrade check\"")
	}
	if err != nil {
		return fmt.Errorf("set the rules of the url block: %w", err)
	}
	return nil
}
