package command

import (
	"context"
	"strings"

	"github.com/posener/complete"

	"waypoint/command/cli"
)

// commandNames completes the next word of a command's name.
func commandNames(typed complete.Args) []string {
	if len(typed.Completed) > 0 {
		return commands().Subcommands(strings.Join(typed.Completed, " "))
	}
	var names []string
	for _, e := range commands() {
		if !strings.Contains(e.Name, " ") {
			names = append(names, e.Name)
		}
	}
	return names
}

func helpCommand() *cli.Command {
	f := cli.NewFlags()
	var manual string
	f.String(&manual, "man", "", complete.PredictDirs("*"),
		"write the help of all commands to this directory (`dir`) as man pages")
	return &cli.Command{
		Synopsis: "Show the help of a command",
		Args:     "[COMMAND]",
		Help:     `It is the same as "waypoint COMMAND -h". Without a command it lists all commands.`,
		Examples: `waypoint help config set
			waypoint help -man=/usr/local/share/man/man1`,
		Flags:   f,
		Predict: complete.PredictFunc(commandNames),
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			if manual != "" {
				if err := cli.NoArgs(args); err != nil {
					return err
				}
				return commands().WriteManual(env.Path(manual))
			}
			if code := Main(ctx, env, append(args, "-h")); code != cli.ExitSuccess {
				return cli.ExitCode(code)
			}
			return nil
		},
	}
}
