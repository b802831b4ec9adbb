package command

import (
	"cmp"
	"context"
	"fmt"

	"waypoint/api/clusterpb"
	"waypoint/api/runnerpb"
	"waypoint/client"
	"waypoint/command/cli"
	"waypoint/command/output"
)

// nodeNames returns a function that maps the id of a server node to its name. A list
// is useful without names, so it ignores errors and falls back to the id.
func nodeNames(ctx context.Context, cc cli.Conn) func(id string) string {
	names := map[string]string{}
	reply, _ := clusterpb.NewClusterClient(cc).Members(client.WithStale(ctx), &clusterpb.MembersRequest{})
	for _, m := range reply.GetMembers() {
		names[m.GetNode().GetId()] = m.GetNode().GetName()
	}
	return func(id string) string { return cmp.Or(names[id], id) }
}

func runnerListCommand() *cli.Command {
	f := cli.NewFlags()
	var all bool
	f.Bool(&all, "all", "include disconnected runners")
	conn := cli.ReadFlags(f)
	return &cli.Command{
		Synopsis: "List runners",
		Help: `KIND is "local" for a runner inside a command such as "waypoint up", which only runs the job of
that command.

SWARM is what the runner's Docker engine is in the cluster's swarm. Only runners with a manager, and those
without -swarm, take jobs that are not for a certain host.`,
		Examples: `waypoint runner list`,
		Flags:    f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				reply, err := runnerpb.NewRunnerServiceClient(cc).List(ctx, &runnerpb.ListRequest{All: all})
				if err != nil {
					return fmt.Errorf("list runners: %w", err)
				}
				if conn.JSON {
					return output.Message(env.Stdout, reply)
				}
				nodeName := nodeNames(ctx, cc)
				table := output.NewTable("NAME", "KIND", "STATE", "HOST", "LABELS", "SLOTS", "SWARM", "NODE",
					"ATTACHED", "ID")
				for _, r := range reply.GetRunners() {
					kind := "remote"
					if r.GetLocal() {
						kind = "local"
					}
					table.Row(
						r.GetName(),
						kind,
						output.Enum(r.GetState(), "STATE_"),
						r.GetHost(),
						output.Labels(r.GetLabels()),
						fmt.Sprint(r.GetSlots()),
						swarmRole(r),
						nodeName(r.GetNodeId()),
						output.Ago(env.Now(), r.GetAttachedAt()),
						output.ShortID(r.GetId()),
					)
				}
				const hint = `No runners. Start one with "waypoint runner agent"; "waypoint up" does not need one.`
				return conn.Show(env, reply, output.TableOrHint(table, hint))
			})
		},
	}
}

// swarmRole returns the role of a runner's Docker engine in the cluster's swarm. It returns "" for a runner that was
// started without -swarm.
func swarmRole(r *runnerpb.Runner) string {
	if r.GetSwarmRole() == runnerpb.SwarmRole_SWARM_ROLE_UNSPECIFIED {
		return ""
	}
	return output.Enum(r.GetSwarmRole(), "SWARM_ROLE_")
}
