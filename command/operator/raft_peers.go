package operator

import (
	"context"
	"fmt"
	"io"
	"slices"

	"waypoint/api/clusterpb"
	"waypoint/command/cli"
	"waypoint/command/output"
)

// RaftListPeersCommand returns the command "operator raft list-peers".
func RaftListPeersCommand() *cli.Command {
	f := cli.NewFlags()
	conn := cli.ReadFlags(f)
	return &cli.Command{
		Synopsis: "List the Raft configuration",
		Help: `If this list differs from "waypoint operator members", this one is right.

` + healthHelp,
		Examples: `waypoint operator raft list-peers`,
		Flags:    f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				reply, err := clusterpb.NewClusterClient(cc).RaftPeers(ctx, &clusterpb.RaftPeersRequest{})
				if err != nil {
					return fmt.Errorf("list peers: %w", err)
				}
				return conn.Show(env, reply, func(w io.Writer) error { return showPeers(w, reply) })
			})
		},
	}
}

func showPeers(w io.Writer, reply *clusterpb.RaftPeersResponse) error {
	table := output.NewTable("", "NAME", "ADDRESS", "SUFFRAGE", "HEALTH", "CONTACT", "LAG", "ID")
	for _, p := range reply.GetPeers() {
		health, contact, lag := healthCells(p.GetHealth(), p.GetLastContactMs())
		table.Row(leaderMark(p.GetLeader()), p.GetName(), p.GetAddr(), p.GetSuffrage(), health, contact, lag, p.GetId())
	}
	if err := table.Write(w); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "\nterm %d, committed %d, applied %d\n",
		reply.GetTerm(), reply.GetCommitIndex(), reply.GetAppliedIndex())
	if err != nil {
		return err
	}
	return showTolerance(w, reply.FailureTolerance, slices.ContainsFunc(reply.GetPeers(), (*clusterpb.Peer).GetLeader))
}
