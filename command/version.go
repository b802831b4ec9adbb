package command

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"waypoint/api/versionpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/version"
)

// versionTimeout is how long "version" waits for a server by default: it must
// return quickly when no server is reachable.
const versionTimeout = 3 * time.Second

func versionCommand() *cli.Command {
	f := cli.NewFlags()
	var clientOnly bool
	f.Bool(&clientOnly, "client", "do not ask the server")
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Show the versions of this program and the server",
		Help: `It also shows the protocol versions that each side supports: both work together if the ranges
overlap. -json prints this program's version, with that of the server as "server", or in "serverError" why it is
unknown.`,
		Examples: `waypoint version
			waypoint version -client -json`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			if clientOnly {
				return showVersion(env, conn, &versions{})
			}
			return showVersion(env, conn, serverVersion(ctx, env, conn))
		},
	}
}

// versions has the server's version, or the error that says why it is unknown. With -client, both fields are nil.
type versions struct {
	server *versionpb.GetResponse
	err    error
}

func serverVersion(ctx context.Context, env *cli.Env, conn *cli.Connection) *versions {
	conn.Timeout = cmp.Or(conn.Timeout, versionTimeout)
	v := &versions{}
	v.err = conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) (err error) {
		if v.server, err = versionpb.NewVersionClient(cc).Get(ctx, &versionpb.GetRequest{}); err != nil {
			return fmt.Errorf("get the server's version: %w", err)
		}
		return nil
	})
	return v
}

// showVersion prints the versions. An unreachable server is not a failure.
func showVersion(env *cli.Env, conn *cli.Connection, v *versions) error {
	if conn.JSON {
		return v.showJSON(env)
	}
	text := fmt.Sprintf("waypoint  %s\n", output.Build(version.Build()))
	if v.err != nil {
		text += fmt.Sprintf("server    unknown: %v\n", v.err)
	} else if v.server != nil {
		text += fmt.Sprintf("server    %s, node %s\n", output.Build(v.server.GetBuild()), v.server.GetNodeId())
	}
	_, err := io.WriteString(env.Stdout, output.Escape(text))
	return err
}

// showJSON prints the build of this program, with the server's version as a field.
func (v *versions) showJSON(env *cli.Env) error {
	raw, err := output.JSON{Message: version.Build()}.MarshalJSON()
	if err != nil {
		return err
	}
	fields := map[string]any{}
	if err := json.Unmarshal(raw, &fields); err != nil {
		return fmt.Errorf("add the server's version: %w", err)
	}
	if v.err != nil {
		fields["serverError"] = v.err.Error()
	} else if v.server != nil {
		fields["server"] = output.JSON{Message: v.server}
	}
	return output.Value(env.Stdout, fields)
}
