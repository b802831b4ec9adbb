package command

import (
	"context"
	"fmt"
	"io"

	"waypoint/api/apppb"
	"waypoint/api/volumepb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
)

// noVolume returns the error for a name that no volume has.
func noVolume(sel *cli.Selection, name string) error {
	return errs.New(errs.NotFound, `project %s has no volume %q in workspace %s: see "waypoint volume list"`,
		sel.Project, name, sel.Workspace)
}

// inWorkspace adds a workspace to a name, unless it is the default workspace.
func inWorkspace(name, workspace string) string {
	if workspace == "default" {
		return name
	}
	return name + " (" + workspace + ")"
}

// showWarnings prints what needs attention below a table.
func showWarnings(w io.Writer, warnings []string) error {
	for i, warning := range warnings {
		format := "! %s\n"
		if i == 0 {
			format = "\n" + format
		}
		if _, err := fmt.Fprintf(w, format, output.Escape(warning)); err != nil {
			return err
		}
	}
	return nil
}

// volumeNames lists the names of volumes that have backups. After an error there are none.
func volumeNames(ctx context.Context, cc cli.Conn, ref *apppb.Ref) (names []string) {
	reply, _ := volumepb.NewVolumeServiceClient(cc).List(ctx, &volumepb.ListRequest{App: ref})
	for _, v := range reply.GetVolumes() {
		if v.GetBackups() != nil {
			names = append(names, v.GetVolume().GetName())
		}
	}
	return names
}

func volumePasswordCommand() *cli.Command {
	f := cli.NewFlags()
	scope := cli.ProjectScopeFlags(f)
	conn := cli.ReadFlags(f)
	return &cli.Command{
		Synopsis: "Print the password of a volume's backups",
		Args:     "VOLUME",
		Help: `The volume's backups are encrypted with this password, and cannot be read without it. Store it outside
the cluster. If you lose the cluster or the project, set it as "password" in the backup block, or give it to restic.
The repository's location is printed to standard error.`,
		Examples: `waypoint volume password uploads >uploads.password`,
		Flags:    f,
		Complete: f.FromCluster(volumeNames),
		Run: cli.WithOneArg("name of the volume", func(ctx context.Context, env *cli.Env, name string) error {
			return conn.RunIn(ctx, env, scope, func(ctx context.Context, cc cli.Conn, sel *cli.Selection) error {
				request := &volumepb.GetPasswordRequest{Project: sel.Project, Workspace: sel.Workspace, Name: name}
				reply, err := volumepb.NewVolumeServiceClient(cc).GetPassword(ctx, request)
				if err != nil {
					return fmt.Errorf("get the password: %w", err)
				}
				return conn.Show(env, reply, func(w io.Writer) error {
					fmt.Fprintf(env.Stderr, "Repository: %s\n", output.Escape(reply.GetRepository()))
					return output.Linef("%s", reply.GetPassword())(w)
				})
			})
		}),
	}
}
