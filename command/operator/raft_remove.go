package operator

import (
	"context"
	"fmt"
	"io"

	"waypoint/api/clusterpb"
	"waypoint/client"
	"waypoint/command/cli"
)

const removePeerHelp = `Use it for a node that will not come back. The node loses its vote, its access to the
cluster and its name, which a new node can then use (see "waypoint server join-token"). Its instances and
runners reconnect to other nodes. If the node is still running, it exits; do not reuse its data directory.

The command fails if the remaining voters would have no quorum. -force removes the node anyway; the cluster may
then be unavailable until enough voters are back. If the node is the leader, it transfers leadership first.

Use -compromised if somebody else may have the node's data directory, or was root on its machine: only this
shuts them out. It lists who pins the certificate authority, and asks for confirmation. After the removal, the
leader replaces the root key, the keys that it encrypts, and the certificate authority, while everything runs.
All other nodes must be up for that. Then follow "waypoint help security": whoever had the data directory has
read the configuration too.`

const compromisedNext = `
The leader is replacing all keys. "waypoint operator ca list" shows when it is done. Until then the node's keys
still work, so turn its machine off now. "waypoint help security" says which passwords and tokens to replace.
`

// RaftRemovePeerCommand returns the command "operator raft remove-peer".
func RaftRemovePeerCommand() *cli.Command {
	f := cli.NewFlags()
	request := &clusterpb.RemoveNodeRequest{}
	f.Bool(&request.Force, "force", "remove the node even if the remaining voters have no quorum")
	f.Bool(&request.Compromised, "compromised",
		"somebody else may control the node: also replace the root key and the certificate authority")
	approval := cli.ApprovalFlag(f)
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Remove a server node permanently",
		Args:     "NAME|ID",
		Help:     removePeerHelp,
		Examples: `waypoint operator raft remove-peer n3
			waypoint operator raft remove-peer n3 -compromised`,
		Flags:    f,
		Complete: f.FromCluster(memberNames),
		Run: cli.WithOneArg("NAME or ID", func(ctx context.Context, env *cli.Env, node string) error {
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				name, id := resolveMember(ctx, cc, node)
				request.Node = id
				client := clusterpb.NewClusterClient(cc)
				if request.GetCompromised() {
					question := fmt.Sprintf("Remove node %s, and replace the root key and the certificate authority?",
						name)
					if err := confirmNewAuthority(ctx, env, conn, client, approval, question); err != nil {
						return err
					}
				}
				reply, err := client.RemoveNode(ctx, request)
				if err != nil {
					return fmt.Errorf("remove node %s: %w", node, err)
				}
				return conn.Show(env, reply, func(w io.Writer) error {
					if reply.GetNode().GetName() != "" {
						name = reply.GetNode().GetName()
					}
					_, err := fmt.Fprintf(w, "Removed node %s (%s). A new node can use its name.\n",
						name, reply.GetNode().GetId())
					if request.GetCompromised() {
						_, err = io.WriteString(w, compromisedNext)
					}
					return err
				})
			})
		}),
	}
}

// resolveMember returns the name and ID of the member whose name or ID is text. The removal uses the ID, because a
// retry after a lost response would no longer find the name. If there is no such member, both results are text, and
// the cluster reports the error.
func resolveMember(ctx context.Context, cc cli.Conn, text string) (name, id string) {
	reply, err := clusterpb.NewClusterClient(cc).Members(client.WithStale(ctx), &clusterpb.MembersRequest{})
	if err != nil {
		return text, text
	}
	for _, m := range reply.GetMembers() {
		if n := m.GetNode(); n.GetId() == text || n.GetName() == text {
			return n.GetName(), n.GetId()
		}
	}
	return text, text
}
