package operator

import (
	"context"
	"fmt"
	"io"
	"strings"

	"waypoint/api/clusterpb"
	"waypoint/command/cli"
	"waypoint/command/output"
)

const authorityListHelp = `Clients pin a certificate authority (CA): they only connect to servers that it
vouches for. After it was replaced, those that pin an old one keep working. This command lists them: deployments
and runners that are running, and users who have called in the last day, or since the servers were started.

Up to 3 old ones are kept.`

// CAListCommand returns the command "operator ca list".
func CAListCommand() *cli.Command {
	f := cli.NewFlags()
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "List the certificate authorities, and who pins an old one",
		Help:     authorityListHelp,
		Examples: `waypoint operator ca list`,
		Flags:    f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				reply, err := clusterpb.NewClusterClient(cc).ListAuthorities(ctx, &clusterpb.ListAuthoritiesRequest{})
				if err != nil {
					return fmt.Errorf("list the certificate authorities: %w", err)
				}
				return conn.Show(env, reply, func(w io.Writer) error { return showAuthorities(w, env, reply) })
			})
		},
	}
}

const authorityRotateHelp = `The leader makes a new certificate authority (CA) and gives it to all nodes, which
must be up. Everything continues to run, and clients that pin the old CA keep working: "waypoint operator ca
list" shows them.

If somebody may have copied the data directory of a node, use "waypoint operator raft remove-peer -compromised"
instead. It replaces all other keys first.`

// CARotateCommand returns the command "operator ca rotate".
func CARotateCommand() *cli.Command {
	f := cli.NewFlags()
	approval := cli.ApprovalFlag(f)
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Replace the certificate authority",
		Help:     authorityRotateHelp,
		Examples: `waypoint operator ca rotate
			waypoint operator ca rotate -auto-approve`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				client := clusterpb.NewClusterClient(cc)
				const question = "Replace the certificate authority?"
				if err := confirmNewAuthority(ctx, env, conn, client, approval, question); err != nil {
					return err
				}
				reply, err := client.ReplaceAuthority(ctx, &clusterpb.ReplaceAuthorityRequest{})
				if err != nil {
					return fmt.Errorf("replace the certificate authority: %w", err)
				}
				message := output.Linef(`The leader is replacing the certificate authority. ` +
					`"waypoint operator ca list" shows when it is done, and what to do then.`)
				return conn.Show(env, reply, message)
			})
		},
	}
}

// confirmNewAuthority shows which clients pin the present certificate authority or an older one, and asks the
// question.
func confirmNewAuthority(
	ctx context.Context,
	env *cli.Env,
	conn *cli.Connection,
	client clusterpb.ClusterClient,
	approval *cli.Approval,
	question string,
) error {
	reply, err := client.ListAuthorities(ctx, &clusterpb.ListAuthoritiesRequest{})
	if err != nil {
		return fmt.Errorf("list who pins the certificate authority: %w", err)
	}
	if !conn.JSON {
		w := output.Escaping(env.Stdout)
		if pins := pinTable(env, reply.GetAuthorities()); pins.Len() > 0 {
			fmt.Fprintln(w, "These pin the present certificate authority or an older one. They keep working:")
			if err := pins.Write(w); err != nil {
				return err
			}
			fmt.Fprintln(w)
		}
		for _, a := range reply.GetAuthorities() {
			isPinned := pinTable(env, []*clusterpb.Authority{a}).Len() > 0
			if a.GetEnds() && isPinned {
				fmt.Fprintf(w, "Except for those that pin %s: it is the oldest one, and ends now. Move them first.\n\n",
					output.ShortCA(a.GetFingerprint()))
			}
		}
	}
	return approval.Confirm(env, question)
}

func showAuthorities(w io.Writer, env *cli.Env, reply *clusterpb.ListAuthoritiesResponse) error {
	table := output.NewTable("CERTIFICATE AUTHORITY", "STATE", "SINCE")
	current := "" // the fingerprint that new clients pin; the authorities after it in the list are old
	var old []*clusterpb.Authority
	for _, a := range reply.GetAuthorities() {
		table.Row(a.GetFingerprint(), output.Enum(a.GetState(), "STATE_"), output.Ago(env.Now(), a.GetSince()))
		if current != "" {
			old = append(old, a)
		} else if a.GetSince() != nil {
			current = a.GetFingerprint()
		}
	}
	if err := table.Write(w); err != nil {
		return err
	}
	if reply.GetReplacing() {
		fmt.Fprintln(w, "\n"+describeReplacement(reply.GetNodes()))
	}
	for _, n := range reply.GetNodes() {
		if n.GetError() != "" {
			fmt.Fprintf(w, "\nThe users that have called %s are not known: %s.\n", n.GetName(), n.GetError())
		}
	}
	pins := pinTable(env, old)
	if pins.Len() == 0 {
		_, err := fmt.Fprintln(w, "\nNo known client pins an old one.")
		return err
	}
	fmt.Fprintln(w, "\nThese pin an old one:")
	if err := pins.Write(w); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, `
To move them, deploy the apps again with "waypoint up", start the runners with the new one,
and tell the users to run:

    waypoint login -ca=%s
`, current)
	return err
}

// describeReplacement says which nodes the replacement of the certificate authority waits for.
func describeReplacement(nodes []*clusterpb.NodeAuthority) string {
	var missing []string
	for _, n := range nodes {
		if n.GetError() != "" {
			missing = append(missing, n.GetName())
		}
	}
	if len(missing) > 0 {
		return "The leader is replacing it, and waits for these nodes. Start them, or remove them: " +
			strings.Join(missing, ", ")
	}
	return "The leader is replacing it."
}

// pinTable lists the deployments, runners and users that pin these certificate authorities.
func pinTable(env *cli.Env, authorities []*clusterpb.Authority) *output.Table {
	table := output.NewTable("CLIENT", "NAME", "WORKSPACE", "PINS", "LAST SEEN")
	for _, a := range authorities {
		pin := output.ShortCA(a.GetFingerprint())
		for _, d := range a.GetDeployments() {
			name := output.AppPath(d.GetApp()) + " " + output.Version(d.GetDeploymentSequence())
			table.Row("deployment", name, d.GetApp().GetWorkspace(), pin, "")
		}
		for _, name := range a.GetRunners() {
			table.Row("runner", name, "", pin, "")
		}
		for _, u := range a.GetUsers() {
			table.Row("user", u.GetUser(), "", pin, output.Ago(env.Now(), u.GetLastSeen()))
		}
	}
	return table
}
