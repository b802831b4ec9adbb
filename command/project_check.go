package command

import (
	"context"
	"io"

	"waypoint/api/jobpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
)

func projectCheckCommand() *cli.Command {
	f := cli.NewFlags()
	opts := newProjectJobFlags(f)
	run := opts.run(jobpb.Operation_OPERATION_INIT, func(context.Context, cli.Conn, *cli.Selection, *jobpb.Spec) error {
		return nil // A check has no fields of its own.
	})
	return &cli.Command{
		Synopsis: "Check a project's repository or stored files",
		Args:     "[NAME]",
		Help: `A runner reads the project as "waypoint up" would, and reports what "waypoint init" does: how its apps
are reached, what they survive, and which variables need values. Nothing is built or deployed. The command exits
with 1 if "waypoint up" would refuse the project.

NAME is short for -remote -project=NAME.`,
		Examples: `waypoint project check blog
			waypoint project check shop -ref=next -workspace=staging`,
		Flags:    f,
		Complete: cli.CompleteProjects(f),
		Signals:  true,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			if len(args) == 0 {
				return run(ctx, env, nil)
			}
			opts.scope.Project = args[0]
			if err := f.FlagSet.Set("remote", "true"); err != nil {
				return err
			}
			return run(ctx, env, args[1:])
		},
	}
}

// showReport prints the report of an init job, unless the job has been printed as JSON. It returns an error if
// "waypoint up" would refuse the project.
func showReport(env *cli.Env, report *jobpb.Report, asJSON bool) error {
	var missing []string
	for _, in := range report.GetInputs() {
		if in.GetRequired() {
			missing = append(missing, in.GetName())
		}
	}
	refused := append(withoutValue(missing, nil), report.GetRefused()...)
	if !asJSON {
		text := section("Apps:", report.GetApps()) +
			outlookSections(report.GetReach(), report.GetSurvives(), report.GetBackups()) +
			section("Warnings:", report.GetWarnings()) +
			section(refusedTitle, refused)
		if _, err := io.WriteString(env.Stdout, output.Escape(text)); err != nil {
			return err
		}
	}
	if len(refused) > 0 {
		return errs.New(errs.Invalid, "the project cannot be deployed yet")
	}
	return nil
}
