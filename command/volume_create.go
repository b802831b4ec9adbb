package command

import (
	"context"

	"waypoint/api/jobpb"
	"waypoint/command/cli"
)

func volumeCreateCommand() *cli.Command {
	f := cli.NewFlags()
	opts := newDataJobFlags(f, cli.ProjectScopeFlags(f))
	return &cli.Command{
		Synopsis: "Create empty volumes, to fill them before apps start",
		Args:     "VOLUME...",
		Help: `The command creates replicated volumes, and does not change existing ones. Fill them with "waypoint
volume cp", and then run "waypoint up". Use the names from the project file. The volume for a directory such as
./uploads is called dir-uploads.`,
		Examples: `waypoint volume create db dir-uploads`,
		Flags:    f,
		Signals:  true,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			if len(args) == 0 {
				return cli.Usagef("name the volumes to create")
			}
			sel, err := opts.scope.Select(env)
			if err != nil {
				return err
			}
			return opts.connect(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				return opts.createVolumes(ctx, env, cc, sel, args, nil)
			})
		},
	}
}

// createVolumes registers the project and creates its volumes. The work is nil except in an import.
func (opts *jobFlags) createVolumes(
	ctx context.Context, env *cli.Env, cc cli.Conn, sel *cli.Selection, names []string, work *jobpb.ImportWork,
) error {
	if sel.File != nil {
		if err := opts.register(ctx, cc, sel); err != nil {
			return err
		}
	}
	spec := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_VOLUME_CREATE, NewVolumes: names, Import: work}
	return opts.submitForWorkspace(ctx, env, cc, sel, spec)
}
