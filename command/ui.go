package command

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/posener/complete"

	"waypoint/agent/web/ui"
	"waypoint/command/cli"
)

func uiCommand() *cli.Command {
	f := cli.NewFlags()
	var address string
	var noOpen bool
	f.String(&address, "address", "127.0.0.1:0", complete.PredictAnything,
		"local `address` to listen on; port 0 chooses a free one")
	f.Bool(&noOpen, "no-open", "only print the link, and open no browser")
	conn := cli.ConnectionFlags(f)
	return &cli.Command{
		Synopsis: "Open the web UI",
		Help: `It serves the web UI on this machine, with the rights of the selected context, and opens it in
your browser. The link works once. Ctrl-C ends it.

Each server also has the UI at its HTTPS port, 9702 unless configured otherwise. There you log in with a token
or by single sign-on.`,
		Examples: `waypoint ui
			waypoint ui -no-open -address=127.0.0.1:8080`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			to, err := conn.Target(env)
			if err != nil {
				return err
			}
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				local := ui.NewLocal(to.Token)
				pages, err := ui.New(ui.Config{Conn: cc, Local: local, Now: env.Now, Logger: hclog.NewNullLogger()})
				if err != nil {
					return err
				}
				listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
				if err != nil {
					return fmt.Errorf("serve the web UI: %w", err)
				}
				link := "http://" + listener.Addr().String() + local.Path()
				fmt.Fprintln(env.Stdout, link)
				if !noOpen && env.Terminal.Is(env.Stdout) {
					if err := env.OpenBrowser(ctx, link); err != nil {
						fmt.Fprintf(env.Stderr, "Warning: %v\n", err)
					}
				}
				return serveUI(ctx, listener, pages)
			})
		},
	}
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
