package command

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/command/cli"
	"waypoint/command/output"
)

func openCommand() *cli.Command {
	f := cli.NewFlags()
	scope := cli.ScopeFlags(f, "the `app`; default: the project's only app with a URL", cli.DefaultWorkspaceUsage)
	var deployment string
	deploymentFlag(f, &deployment)
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Open the URL of an app in a browser",
		Help: `The command prints the URL. On a terminal, it also opens the URL in your browser.

If a preview or a private deployment requires a login, the URL contains a ticket that is valid for one minute. Whoever
opens the URL gets a login cookie for 12 hours. To get the cookie in a script, run: curl -L -c cookies "$(waypoint
open -workspace=pr-42)"`,
		Examples: `waypoint open
			waypoint open -app=web -deployment=v3`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			return conn.RunIn(ctx, env, scope, func(ctx context.Context, cc cli.Conn, sel *cli.Selection) error {
				ref, err := appToOpen(ctx, cc, sel)
				if err != nil {
					return err
				}
				id, err := deploymentID(ctx, deploymentpb.NewDeploymentServiceClient(cc), ref, deployment)
				if err != nil {
					return err
				}
				request := &hostnamepb.GetURLRequest{App: ref, DeploymentId: id}
				reply, err := hostnamepb.NewHostnameServiceClient(cc).GetURL(ctx, request)
				if err != nil {
					return fmt.Errorf("open %s: %w", output.AppPath(ref), err)
				}
				if err := conn.Show(env, reply, output.Linef("%s", reply.GetUrl())); err != nil {
					return err
				}
				if !conn.JSON && explainLocalhost(env, cc, reply.GetUrl()) {
					return nil
				}
				if conn.JSON || !env.Terminal.Is(env.Stdout) {
					return nil
				}
				fmt.Fprint(env.Stderr, output.Escape(localhostHint(reply.GetUrl())))
				return env.OpenBrowser(ctx, reply.GetUrl())
			})
		},
	}
}

// appToOpen returns the selected app, or else the only one that has a URL in the workspace.
func appToOpen(ctx context.Context, cc cli.Conn, sel *cli.Selection) (*apppb.Ref, error) {
	ref, ambiguous := sel.OneApp()
	if ambiguous == nil {
		return ref, nil
	}
	request := &hostnamepb.ListHostnamesRequest{App: sel.Ref()}
	reply, err := hostnamepb.NewHostnameServiceClient(cc).ListHostnames(ctx, request)
	if err != nil {
		return nil, fmt.Errorf("list hostnames: %w", err)
	}
	for _, hostname := range reply.GetHostnames() {
		if hostname.GetUrl() == "" {
			continue
		}
		if ref != nil && ref.GetApp() != hostname.GetApp().GetApp() {
			return nil, ambiguous
		}
		ref = hostname.GetApp()
	}
	if ref == nil {
		return nil, ambiguous
	}
	return ref, nil
}

// localhostHint returns advice for programs that cannot resolve a host below localhost. For any other URL it returns
// "".
func localhostHint(text string) string {
	to, err := url.Parse(text)
	if err != nil || to.Scheme != "http" || to.RequestURI() != "/" || !strings.HasSuffix(to.Hostname(), ".localhost") {
		return ""
	}
	return fmt.Sprintf("Browsers and curl resolve *.localhost. Other programs need the header: "+
		"curl -H 'Host: %s' http://127.0.0.1:%s/\n", to.Hostname(), cmp.Or(to.Port(), "80"))
}
