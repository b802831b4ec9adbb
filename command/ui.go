package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/posener/complete"

	"waypoint/agent/edge/zone/probe"
	"waypoint/agent/web/ui"
	"waypoint/api/authpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/token"
)

func uiCommand() *cli.Command {
	f := cli.NewFlags()
	var address string
	var noOpen, onlyLink bool
	f.String(&address, "address", "127.0.0.1:0", complete.PredictAnything,
		"local `address` to listen on; port 0 chooses a free one")
	f.Bool(&noOpen, "no-open", "only print the link, without opening a browser")
	f.Bool(&onlyLink, "link", "print a login link to the UI on the servers, for a browser on another computer")
	conn := cli.ConnectionFlags(f)
	return &cli.Command{
		Synopsis: "Open the web UI",
		Help: `The command opens the web UI in your browser, with a login link that works once. You get the rights of
the selected context.

The UI is at https://waypoint.DOMAIN/ once that name has a certificate. If this computer cannot reach that address, or
if you pass -address, the command serves the UI locally until Ctrl-C.

Each server also serves the UI on its HTTPS port, 9702 by default. There you log in with a token, with single sign-on,
or with the link from -link.`,
		Examples: `waypoint ui
			waypoint ui -link
			waypoint ui -no-open -address=127.0.0.1:8080`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			if onlyLink && f.IsSet("address") {
				return cli.Usagef("-link and -address exclude each other")
			}
			to, err := conn.Target(env)
			if err != nil {
				return err
			}
			show := func(link string) {
				fmt.Fprintln(env.Stdout, output.Escape(link))
				if noOpen || onlyLink || !env.Terminal.Is(env.Stdout) {
					return
				}
				if err := env.OpenBrowser(ctx, link); err != nil {
					fmt.Fprintf(env.Stderr, "Warning: %v\n", err)
				}
			}
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				if !f.IsSet("address") {
					link, err := linkToCluster(ctx, cc, onlyLink)
					if err == nil {
						show(link)
					}
					// A local UI also works without a leader, and shows what is wrong.
					if err == nil || onlyLink {
						return err
					}
				}
				local := ui.NewLocal(to.Token)
				pages, err := ui.New(ui.Config{Conn: cc, Local: local, Now: env.Now, Logger: hclog.NewNullLogger()})
				if err != nil {
					return err
				}
				listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
				if err != nil {
					return fmt.Errorf("serve the web UI: %w", err)
				}
				show("http://" + listener.Addr().String() + local.Path())
				return serveUI(ctx, listener, pages)
			})
		},
	}
}

// linkToCluster returns a link to the UI that the servers have. For a browser on this machine, that UI must answer
// soon, with a certificate that this machine trusts.
func linkToCluster(ctx context.Context, cc cli.Conn, isForElsewhere bool) (string, error) {
	if !isForElsewhere {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
	}
	api := authpb.NewAuthClient(cc)
	user, err := api.WhoAmI(ctx, &authpb.WhoAmIRequest{})
	if err != nil {
		return "", fmt.Errorf("ask for the address of the web UI: %w", err)
	}
	url := user.GetUiUrl()
	if isForElsewhere {
		url = cmp.Or(url, user.GetWebUrl())
	}
	if !strings.HasPrefix(url, "https://") {
		return "", errs.New(errs.NotFound, `the servers name no address of the web UI: run "waypoint ui" without -link`)
	}
	if !isForElsewhere {
		if _, err := probe.Server(ctx, http.DefaultTransport, url); err != nil {
			return "", err
		}
	}
	return token.LoginLink(ctx, api, url)
}

// serveUI answers the requests of browsers until ctx ends.
func serveUI(ctx context.Context, listener net.Listener, pages *ui.Server) error {
	server := &http.Server{Handler: pages, ReadHeaderTimeout: 10 * time.Second}
	stop := context.AfterFunc(ctx, func() {
		pages.Close()
		server.Close()
	})
	defer stop()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve the web UI: %w", err)
	}
	return nil
}
