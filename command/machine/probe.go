package machine

import (
	"context"

	"waypoint/command/cli"
	"waypoint/machine/probe"
)

// ProbeCommand returns the command "machine probe".
func ProbeCommand() *cli.Command {
	return &cli.Command{
		Synopsis: "Look at this machine's network for init and add",
		Help: `You need not run it. "waypoint machine init" and "waypoint machine add" run it on each machine, to find
its addresses, which ports are free, and which other machines respond. It reads their requests from standard input,
and changes nothing.`,
		Examples: `waypoint machine probe`,
		Flags:    cli.NewFlags(),
		// The default effect of a signal ends the probe at once, even while it waits for a request.
		Signals: true,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			return probe.Serve(ctx, env.Stdin, env.Stdout)
		},
	}
}
