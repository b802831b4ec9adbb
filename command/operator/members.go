package operator

import (
	"context"
	"fmt"
	"io"

	"waypoint/api/clusterpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/internal/amount"
)

// MembersCommand returns the command "operator members".
func MembersCommand() *cli.Command {
	f := cli.NewFlags()
	conn := cli.ReadFlags(f)
	return &cli.Command{
		Synopsis: "List the server nodes",
		Help: healthHelp + `

GOSSIP only finds addresses, and shows each node as seen by the node that responds; "drained" means that its clients
are moved to other nodes. SUFFRAGE is "voter", or "nonvoter" while a node is catching up, and for the second of two
machines. ARCHIVE is the age of the newest snapshot archive that the node has saved automatically (see "waypoint
server run -archive-dir"). The star marks the leader.

Another table shows the log history and the drains of nodes that have any. It counts lines since the node started.`,
		Examples: `waypoint operator members`,
		Flags:    f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				reply, err := clusterpb.NewClusterClient(cc).Members(ctx, &clusterpb.MembersRequest{Status: true})
				if err != nil {
					return fmt.Errorf("list members: %w", err)
				}
				return conn.Show(env, reply, func(w io.Writer) error { return showMembers(w, env, reply) })
			})
		},
	}
}

func showMembers(w io.Writer, env *cli.Env, reply *clusterpb.MembersResponse) error {
	members := reply.GetMembers()
	table := output.NewTable("", "NAME", "ADDRESS", "GOSSIP", "SUFFRAGE", "RELEASE", "BOOTED", "ARCHIVE", "ID")
	for _, m := range members {
		node := m.GetNode()
		booted := output.Ago(env.Now(), node.GetBootedAt())
		archived := output.Ago(env.Now(), m.GetArchives().GetCompletedAt())
		table.Row(leaderMark(m.GetLeader()), node.GetName(), node.GetAddr(), formatGossip(m), m.GetSuffrage(),
			node.GetBuild().GetRelease(), booted, archived, node.GetId())
	}
	if err := output.TableOrHint(table, "No members.")(w); err != nil {
		return err
	}
	if err := showLogStatus(w, env, members); err != nil {
		return err
	}
	if err := showArchiveErrors(w, members); err != nil {
		return err
	}
	if err := showHealth(w, members); err != nil {
		return err
	}
	return showTolerance(w, reply.FailureTolerance, clusterpb.HasLeader(members))
}

func showArchiveErrors(w io.Writer, members []*clusterpb.Member) error {
	for _, m := range members {
		if problem := m.GetArchives().GetError(); problem != "" {
			if _, err := fmt.Fprintf(w, "\nArchiving fails on %s: %s\n", m.GetNode().GetName(), problem); err != nil {
				return err
			}
		}
	}
	return nil
}

func formatGossip(m *clusterpb.Member) string {
	if m.GetNode().GetDrainedAt() != nil {
		return m.GetGossip() + ", drained"
	}
	return m.GetGossip()
}

func leaderMark(leader bool) string {
	if leader {
		return "*"
	}
	return " "
}

// showLogStatus prints the log history and the log drains of the members that have any.
func showLogStatus(w io.Writer, env *cli.Env, members []*clusterpb.Member) error {
	table := output.NewTable("NAME", "LOGS", "STATE", "LOST", "PROBLEM")
	for _, m := range members {
		name := m.GetNode().GetName()
		if history := m.GetLogs().GetHistory(); history != nil {
			state := "empty"
			if oldest := history.GetOldest(); oldest != nil {
				state = amount.Bytes(history.GetBytes()) + ", the oldest from " + output.Ago(env.Now(), oldest)
			}
			table.Row(name, "history", state, fmt.Sprint(history.GetLostLines()), history.GetError())
		}
		for _, drain := range m.GetLogs().GetDrains() {
			state := fmt.Sprintf("%d sent, %d waiting", drain.GetSentLines(), drain.GetWaitingLines())
			table.Row(name, drain.GetName(), state, fmt.Sprint(drain.GetLostLines()), drain.GetError())
		}
	}
	if table.Len() == 0 {
		return nil
	}
	fmt.Fprintln(w)
	return table.Write(w)
}
