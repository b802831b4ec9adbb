package operator

import (
	"context"
	"fmt"
	"io"

	"github.com/posener/complete"

	"waypoint/api/authpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/internal/token"
)

// TokenInviteCommand returns the command "token invite".
func TokenInviteCommand() *cli.Command {
	f := cli.NewFlags()
	spec := tokenFlags{kind: "user"}
	f.String(&spec.subject, "subject", "", complete.PredictAnything, "`name` of the person")
	spec.userFlags(f)
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Invite a person to the web UI with a link",
		Help: `The person opens the link, registers a passkey, and logs in with that passkey from then on. The link
works once, and expires after 7 days. Invitations need the web UI at https://waypoint.DOMAIN.

You cannot grant more rights than you have. "waypoint token create -h" explains the roles. "waypoint token revoke"
withdraws an invitation, or removes the person.`,
		Examples: `waypoint token invite -subject=alice -project=shop
			waypoint token invite -subject=customer -role=visitor -project=shop -lifetime=720h`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			request, err := spec.request()
			if err != nil {
				return err
			}
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				reply, err := token.Invite(ctx, authpb.NewAuthClient(cc), request)
				if err != nil {
					return fmt.Errorf("invite %s: %w", spec.subject, err)
				}
				return conn.Show(env, reply, func(w io.Writer) error {
					fmt.Fprintf(output.Escaping(env.Stderr), "Send this link to %s. It works once, and expires %s:\n",
						spec.subject, output.Ago(env.Now(), reply.GetToken().GetExpiresAt()))
					_, err := fmt.Fprintln(w, reply.GetLink())
					return err
				})
			})
		},
	}
}
