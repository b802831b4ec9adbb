package operator

import (
	"context"
	"fmt"
	"io"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/client"
	"waypoint/command/cli"
)

// RaftTransferLeaderCommand returns the command "operator raft transfer-leader".
func RaftTransferLeaderCommand() *cli.Command {
	f := cli.NewFlags()
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Make another server node the leader",
		Args:     "[NAME|ID]",
		Help:     `Without a node, it chooses the voter that has caught up best. Writes pause for a moment.`,
		Examples: `waypoint operator raft transfer-leader
			waypoint operator raft transfer-leader n2`,
		Flags:    f,
		Complete: f.FromCluster(memberNames),
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			request := &clusterpb.TransferLeaderRequest{}
			if len(args) > 0 {
				node, err := cli.OneArg(args, "NAME or ID")
				if err != nil {
					return err
				}
				request.Node = node
			}
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				reply, err := clusterpb.NewClusterClient(cc).TransferLeader(ctx, request)
				if err != nil {
					return fmt.Errorf("transfer leadership: %w", err)
				}
				return conn.Show(env, reply, func(w io.Writer) error { return showLeader(w, reply) })
			})
		},
	}
}

func showLeader(w io.Writer, reply *clusterpb.TransferLeaderResponse) error {
	leader := reply.GetLeader()
	former := reply.GetFormer()
	if leader.GetId() == former.GetId() {
		_, err := fmt.Fprintf(w, "Node %s is the leader already.\n", leader.GetName())
		return err
	}
	_, err := fmt.Fprintf(w, "Node %s is the leader now. Before, it was %s.\n", leader.GetName(), former.GetName())
	return err
}

// memberNames completes the names of server nodes.
func memberNames(ctx context.Context, cc cli.Conn, _ *apppb.Ref) []string {
	reply, err := clusterpb.NewClusterClient(cc).Members(client.WithStale(ctx), &clusterpb.MembersRequest{})
	if err != nil {
		return nil
	}
	var names []string
	for _, m := range reply.GetMembers() {
		names = append(names, m.GetNode().GetName())
	}
	return names
}
