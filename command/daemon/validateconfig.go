package daemon

import (
	"context"
	"errors"
	"fmt"

	"github.com/posener/complete"

	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/internal/hclfile"
)

// ServerValidateConfigCommand returns the command "server validate-config".
func ServerValidateConfigCommand() *cli.Command {
	return validateConfigCommand("server", func() *settings { return newServerSettings().settings })
}

// RunnerValidateConfigCommand returns the command "runner validate-config".
func RunnerValidateConfigCommand() *cli.Command {
	return validateConfigCommand("runner", func() *settings { return newRunnerSettings().settings })
}

// validateConfigCommand returns a command that checks the configuration files of an agent.
func validateConfigCommand(agent string, create func() *settings) *cli.Command {
	f := cli.NewFlags()
	var asJSON bool
	cli.JSONFlag(f, &asJSON)
	return &cli.Command{
		Synopsis: "Check configuration files of a " + agent,
		Args:     "FILE...",
		Help: `It prints each mistake with its line and column, and exits with code 1 if there are any. A directory stands for its .hcl files. Settings from several files are combined, as when the ` + agent + ` starts.

It also fails if a required setting is neither in the files nor in the environment. With -json those are in "missing", and change neither "valid" nor the exit code, since flags may supply them.`,
		Examples: "waypoint " + agent + " validate-config /etc/waypoint/" + agent + ".hcl",
		Flags:    f,
		Predict:  complete.PredictFiles("*"),
		Run: func(_ context.Context, env *cli.Env, args []string) error {
			if len(args) == 0 {
				return cli.Usagef("FILE is missing")
			}
			return validateConfig(env, create(), args, asJSON)
		},
	}
}

// validation is the output of "validate-config -json".
type validation struct {
	Valid    bool             `json:"valid"`
	Mistakes hclfile.Mistakes `json:"mistakes"`
	Missing  hclfile.Mistakes `json:"missing"` // a start needs flags for these
}

func validateConfig(env *cli.Env, s *settings, files []string, asJSON bool) error {
	var mistakes hclfile.Mistakes
	if err := s.readFiles(env, files); err != nil && !errors.As(err, &mistakes) {
		return err
	}
	wrong, _ := s.validate()
	mistakes = append(mistakes, wrong...)
	missing := hclfile.Mistakes{}
	if len(mistakes) == 0 { // otherwise a setting may only be misspelled
		if err := s.readEnvironment(env); err != nil {
			return err
		}
		for _, m := range s.check() {
			missing = append(missing, hclfile.Mistake{Position: hclfile.Position{File: files[0]},
				Message: fmt.Sprintf("Missing setting: %s; set %s, or %s", m.Problem, argumentName(m.Flag), s.variableName(m.Flag))})
		}
	}
	if asJSON {
		if err := output.Value(env.Stdout, validation{len(mistakes) == 0, append(hclfile.Mistakes{}, mistakes...), missing}); err != nil {
			return err
		}
	} else if mistakes = append(mistakes, missing...); len(mistakes) > 0 {
		fmt.Fprintln(env.Stdout, mistakes)
	} else {
		fmt.Fprintln(env.Stdout, "The configuration is valid.")
	}
	if len(mistakes) > 0 {
		return cli.ExitCode(cli.ExitFailure)
	}
	return nil
}
