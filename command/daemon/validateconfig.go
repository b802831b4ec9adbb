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

// validateConfigCommand returns a command that checks the configuration files of a daemon: "server" or "runner".
func validateConfigCommand(daemon string, create func() *settings) *cli.Command {
	f := cli.NewFlags()
	var asJSON bool
	cli.JSONFlag(f, &asJSON)
	return &cli.Command{
		Synopsis: "Check configuration files of a " + daemon,
		Args:     "FILE...",
		Help: `It prints each mistake with its line and column, and exits with code 1 if there are any. A
directory stands for its .hcl files. Settings from several files are combined, as when the ` + daemon + ` starts.

It also fails if a required setting is neither in the files nor in the environment. With -json those are in
"missing", and change neither "valid" nor the exit code, since flags may supply them.`,
		Examples: "waypoint " + daemon + " validate-config /etc/waypoint/" + daemon + ".hcl",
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
	Missing  hclfile.Mistakes `json:"missing"` // required settings that only flags can still supply
}

func validateConfig(env *cli.Env, s *settings, files []string, asJSON bool) error {
	mistakes := hclfile.Mistakes{} // JSON has an empty list, not null.
	if err := s.readFiles(env, files); err != nil && !errors.As(err, &mistakes) {
		return err
	}
	invalid, _ := s.validate()
	mistakes = append(mistakes, invalid...)
	missing := hclfile.Mistakes{}
	// If the files have mistakes, a setting that seems to be missing may only be misspelled.
	if len(mistakes) == 0 {
		if err := s.readEnvironment(env); err != nil {
			return err
		}
		for _, m := range s.check() {
			message := fmt.Sprintf("Missing setting: %s; set %s, or %s",
				m.Problem, argumentName(m.Flag), s.variableName(m.Flag))
			missing = append(missing, hclfile.Mistake{Position: hclfile.Position{File: files[0]}, Message: message})
		}
	}
	if asJSON {
		result := validation{Valid: len(mistakes) == 0, Mistakes: mistakes, Missing: missing}
		if err := output.Value(env.Stdout, result); err != nil || result.Valid {
			return err
		}
		return cli.ExitCode(cli.ExitFailure)
	}
	mistakes = append(mistakes, missing...)
	if len(mistakes) > 0 {
		fmt.Fprintln(env.Stdout, mistakes)
		return cli.ExitCode(cli.ExitFailure)
	}
	fmt.Fprintln(env.Stdout, "The configuration is valid.")
	return nil
}
