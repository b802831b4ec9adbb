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
		Help: `GOSSIP is the state of each node as seen by the node that answers; "drained" means that its clients are moved to other nodes. SUFFRAGE is "voter", or "nonvoter" while a node is catching up. ARCHIVE is the age of the newest snapshot archive that the node has saved by itself (see "waypoint server run -archive-dir"). The star marks the leader.

A second table shows the log history and the drains of nodes that have any. It counts lines since the node started.`,
		Examples: `waypoint operator members`,
		Flags:    f,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			if err := cli.NoArgs(args); err != nil {
				return err
			}
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				reply, err := clusterpb.NewClusterClient(cc).Members(ctx, &clusterpb.MembersRequest{Status: true})
				if err != nil {
					return fmt.Errorf("list members: %w", err)
				}
				table := output.NewTable("", "NAME", "ADDRESS", "GOSSIP", "SUFFRAGE", "RELEASE", "BOOTED", "ARCHIVE", "ID")
				for _, m := range reply.GetMembers() {
					n := m.GetNode()
					table.Row(leaderMark(m.GetLeader()), n.GetName(), n.GetAddr(), formatGossip(m), m.GetSuffrage(), n.GetBuild().GetRelease(),
						output.Ago(env.Now(), n.GetBootedAt()), output.Ago(env.Now(), m.GetArchives().GetCompletedAt()), n.GetId())
				}
				return conn.Show(env, reply, func(w io.Writer) error {
					if err := output.TableOrHint(table, "No members.")(w); err != nil {
						return err
					}
					if err := showLogStatus(w, env, reply.GetMembers()); err != nil {
						return err
					}
					return showArchiveErrors(w, reply.GetMembers())
				})
			})
		},
	}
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

// showLogStatus prints the log history and the drains of the members that have any.
func showLogStatus(w io.Writer, env *cli.Env, members []*clusterpb.Member) error {
	table, rows := output.NewTable("NAME", "LOGS", "STATE", "LOST", "PROBLEM"), 0
	for _, m := range members {
		if h := m.GetLogs().GetHistory(); h != nil {
			state := "empty"
			if h.GetOldest() != nil {
				state = amount.Bytes(h.GetBytes()) + ", the oldest from " + output.Ago(env.Now(), h.GetOldest())
			}
			table.Row(m.GetNode().GetName(), "history", state, fmt.Sprint(h.GetLostLines()), h.GetError())
			rows++
		}
		for _, d := range m.GetLogs().GetDrains() {
			table.Row(m.GetNode().GetName(), d.GetName(), fmt.Sprintf("%d sent, %d waiting", d.GetSentLines(), d.GetWaitingLines()), fmt.Sprint(d.GetLostLines()), d.GetError())
			rows++
		}
	}
	if rows == 0 {
		return nil
	}
	fmt.Fprintln(w)
	return output.TableOrHint(table, "")(w)
}
