package machine

import (
	"context"
	"fmt"

	"waypoint/command/cli"
)

// ResumeCommand returns the command "machine resume".
func ResumeCommand() *cli.Command {
	f := cli.NewFlags()
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Move work back to a drained machine",
		Args:     "NAME",
		Help: `The command waits until the machine's server has caught up, its runner is connected, its database
members are replicating, and it runs its share of the instances. The command also cancels an unfinished drain, and a
reboot that has not begun.

The cluster does the work, and continues if the command is interrupted. Without -timeout, the command waits up to 10
minutes.`,
		Examples: "waypoint machine resume b",
		Flags:    f,
		Complete: completeMachines(f),
		Run: cli.WithOneArg("NAME", func(ctx context.Context, env *cli.Env, name string) error {
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				s := newDrainSession(env, conn, cc)
				ctx, cancel := s.phase(ctx)
				defer cancel()
				if err := s.follower(name).Resume(ctx, name); err != nil {
					return err
				}
				return s.finish(ctx, name, fmt.Sprintf("Machine %s is in service.", name))
			})
		}),
	}
}
