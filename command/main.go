// Package command is the waypoint command line. It has the table of all commands (table.go), and the commands with
// which developers deploy and run their apps. The packages below it have the rest:
//
//   - cli has what every command is made of: flags, help, completion, the selected project, and the connection.
//   - operator has the commands with which operators look after a cluster.
//   - daemon has the commands that run a server or a runner.
//   - manual shows and searches the pages of the manual.
//   - output formats what commands print, and contexts stores the user's saved connections.
//
// A command has flags, help and one function that checks the flags, calls the API and prints the reply. Logic that
// other clients need belongs behind the API. Commands reach the outside world only through cli.Env, so that tests can
// replace the streams, the working directory and the cluster. They must not know how a server works.
package command

import (
	"context"

	"waypoint/command/cli"
)

// Main runs the command line args, without the program's name, and returns the exit code of the process.
func Main(ctx context.Context, env *cli.Env, args []string) int {
	return commands().Run(ctx, env, args, overview()...)
}
