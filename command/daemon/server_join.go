package daemon

import (
	"context"
	"fmt"
	"io"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/clusterpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/internal/token"
)

// ServerJoinTokenCommand returns the command "server join-token".
func ServerJoinTokenCommand() *cli.Command {
	f := cli.NewFlags()
	var lifetime time.Duration
	f.Duration(&lifetime, "lifetime", 0, "the `duration` until the token expires; default: 1h")
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Create a token for a new server node",
		Help: `The token works once. It contains the addresses of the servers, the fingerprint of the
cluster's certificate authority and a secret. Standard output has only the token.`,
		Examples: `waypoint server join-token -lifetime=10m >join.txt`,
		Flags:    f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			request := &clusterpb.CreateJoinTokenRequest{}
			if lifetime < 0 {
				return cli.Usagef("-lifetime=%s: use a positive duration", lifetime)
			}
			if lifetime > 0 {
				request.Lifetime = durationpb.New(lifetime)
			}
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				reply, err := token.CreateJoin(ctx, clusterpb.NewClusterClient(cc), request)
				if err != nil {
					return fmt.Errorf("create join token: %w", err)
				}
				return conn.Show(env, reply, func(w io.Writer) error {
					expires := output.Ago(env.Now(), reply.GetExpiresAt())
					fmt.Fprintf(env.Stderr, "This token adds one node and expires %s. On the new node, run:\n\n"+
						"  waypoint server run -join-token=TOKEN -data-dir=DIR -name=NAME\n\n", expires)
					_, err := fmt.Fprintln(w, reply.GetText())
					return err
				})
			})
		},
	}
}
