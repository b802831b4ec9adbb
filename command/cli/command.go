// Package cli has what every command of the waypoint command line is made of: the Command itself, its flags, help, man
// page and shell completion, the selection of a project (Scope), the connection to a cluster (Connection), and the
// environment of the process (Env). A Table runs a command line, through mitchellh/cli.
//
// The package must not know any particular command.
package cli

import (
	"context"

	"github.com/posener/complete"
)

// Command is one command, such as "config set".
type Command struct {
	Synopsis string // one line, at most 60 characters
	Args     string // the arguments in the usage line: "NAME=VALUE..."; if it is empty, arguments are refused
	Help     string // paragraphs with more detail; their lines are wrapped anew, unless they begin with a space
	Examples string // one command line per line, at least one; each begins with "waypoint"
	Flags    *Flags

	// Run runs the command. The first interrupt cancels the context, unless Signals is set.
	Run RunFunc
	// Predict completes the arguments without a cluster.
	Predict complete.Predictor
	// Complete completes the arguments with names that only the cluster knows. It takes precedence over Predict.
	Complete func(ctx context.Context, env *Env) []string
	// Signals means that Run handles signals itself.
	Signals bool
	// Verbatim means that the first argument ends the flags, because the rest is the command line of another program.
	Verbatim bool
}

// RunFunc runs a command with the arguments that are not flags.
type RunFunc func(ctx context.Context, env *Env, args []string) error

// WithOneArg returns the RunFunc of a command that takes exactly one argument, which errors call by the name in what.
func WithOneArg(what string, run func(ctx context.Context, env *Env, arg string) error) RunFunc {
	return func(ctx context.Context, env *Env, args []string) error {
		arg, err := OneArg(args, what)
		if err != nil {
			return err
		}
		return run(ctx, env, arg)
	}
}
