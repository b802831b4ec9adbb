package command

import (
	"context"
	"fmt"
	"io"

	"waypoint/api/apppb"
	"waypoint/api/volumepb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/internal/amount"
)

func volumeListCommand() *cli.Command {
	f, list := newListFlags()
	list.conn = cli.ReadFlags(f)
	return &cli.Command{
		Synopsis: "List volumes and their backups",
		Help: filterHelp + ` BACKUP is the age of the newest backup, TESTED that of the last restore test,
and SIZE that of the files in the newest backup. Volumes that are missing and backups that need attention are
marked with "!" and explained below the table.`,
		Examples: `waypoint volume list
			waypoint volume list -workspace=staging -json`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			return list.filtered(ctx, env, args, func(ctx context.Context, cc cli.Conn, ref *apppb.Ref) error {
				reply, err := volumepb.NewVolumeServiceClient(cc).List(ctx, &volumepb.ListRequest{App: ref})
				if err != nil {
					return fmt.Errorf("list volumes: %w", err)
				}
				return list.conn.Show(env, reply, func(w io.Writer) error {
					return showVolumes(w, env, reply.GetVolumes())
				})
			})
		},
	}
}

func showVolumes(w io.Writer, env *cli.Env, volumes []*volumepb.Volume) error {
	table := output.NewTable("", "VOLUME", "WORKSPACE", "HOST", "EVERY", "BACKUP", "TESTED", "SIZE", "KEPT", "TO")
	var warnings []string
	for _, v := range volumes {
		name := v.GetProject() + "/" + v.GetVolume().GetName()
		workspace := v.GetVolume().GetWorkspace()
		backups := v.GetBackups()
		mark := " "
		every := "never"
		if backups.On() {
			mark = "+"
			every = amount.Span(backups.GetSchedule().GetEvery().AsDuration())
		}
		var size, kept, location string
		if backups != nil {
			location = backups.Location()
		}
		if contents := backups.GetContents(); contents != nil {
			size = amount.Bytes(contents.GetBytes())
			kept = fmt.Sprintf("%d, oldest %s", contents.GetCount(), output.Ago(env.Now(), contents.GetOldestAt()))
		}
		if v.GetProblem() != "" {
			mark = "!"
			warnings = append(warnings, inWorkspace(name, workspace)+": "+v.GetProblem())
		}
		host := v.GetVolume().GetHost()
		if v.GetVolume().Missing() {
			host += " (missing)"
		}
		backedUp := output.Ago(env.Now(), backups.GetStatus().GetBackedUpAt())
		tested := output.Ago(env.Now(), backups.GetStatus().GetTestedAt())
		table.Row(mark, name, workspace, host, every, backedUp, tested, size, kept, location)
	}
	const hint = `No volumes. Apps get them with "volumes" in their use "docker" block.`
	if err := output.TableOrHint(table, hint)(w); err != nil {
		return err
	}
	return showWarnings(w, warnings)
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
		Help: `Backups are encrypted with it, and cannot be read without it. Keep it outside of the cluster:
if the cluster or the project is gone, set it as "password" in the backup block, or give it to restic. The
repository is printed to standard error.`,
		Examples: `waypoint volume password uploads >uploads.password`,
		Flags:    f,
		Complete: f.FromCluster(volumeNames),
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			name, err := cli.OneArg(args, "name of the volume")
			if err != nil {
				return err
			}
			sel, err := scope.Select(env)
			if err != nil {
				return err
			}
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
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
		},
	}
}

// passwordWarning returns a warning that ends with a space if the cluster has passwords of a project's backups, and
// otherwise "".
func passwordWarning(ctx context.Context, cc cli.Conn, project string) string {
	if len(volumeNames(ctx, cc, &apppb.Ref{Project: project})) == 0 {
		return ""
	}
	return `Its backups cannot be read without their passwords: save them with "waypoint volume password" first. `
}
