package command

import (
	"context"

	"waypoint/api/jobpb"
	"waypoint/command/cli"
)

func rollbackCommand() *cli.Command {
	f := cli.NewFlags()
	var switchDatabase bool
	switchDatabaseFlag(f, &switchDatabase)
	data := dataRollbackFlags(f)
	opts := newJobFlags(f).withShareDataFlag(f)
	return &cli.Command{
		Synopsis: "Go back to the deployment released before",
		Help: `It releases, for each app of the project (or -app), the newest deployment that was released
before and is older than the serving one. That deployment still runs, or its containers are started again, with
the configuration from its own project file, so this takes seconds. It refuses if that deployment uses another
database than the serving one.

` + dataRollbackHelp + `

It does not need the project's directory: select another project with -p.

` + operationHelp,
		Examples: `waypoint rollback
			waypoint rollback -p=shop -app=web`,
		Flags:   f,
		Signals: true,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			if err := data.check(f, args); err != nil {
				return err
			}
			sel, err := opts.scope.Select(env)
			if err != nil {
				return err
			}
			sel.File = nil // The job does not evaluate the project file, so its variables need no values.
			return opts.connect(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				if data.isWanted {
					return data.run(ctx, env, cc, opts, sel)
				}
				spec, err := opts.spec(env, jobpb.Operation_OPERATION_ROLLBACK, sel)
				if err != nil {
					return err
				}
				spec.SwitchDatabase = switchDatabase
				return opts.submit(ctx, env, cc, sel, spec)
			})
		},
	}
}
