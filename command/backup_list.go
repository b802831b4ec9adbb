package command

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"waypoint/api/checkpointpb"
	"waypoint/api/workspacepb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
)

func backupListCommand() *cli.Command {
	f := cli.NewFlags()
	scope := cli.ProjectScopeFlags(f)
	conn := cli.ReadFlags(f)
	return &cli.Command{
		Synopsis: "List the backups of a workspace",
		Help: `Each backup has the data and the releases of one instant, and "waypoint backup restore" brings it back.
Backups outlive their workspace. Only admins see those of a destroyed project.`,
		Examples: `waypoint backup list -project=shop`,
		Flags:    f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			return conn.RunIn(ctx, env, scope, func(ctx context.Context, cc cli.Conn, sel *cli.Selection) error {
				reply, err := listBackups(ctx, cc, sel.Project, cmp.Or(sel.Workspace, "default"))
				if err != nil {
					return err
				}
				table := output.NewTable("ID", "TAKEN", "APPS", "DATA")
				for _, c := range slices.Backward(reply.GetCheckpoints()) {
					table.Row(c.GetId(), takenAt(env, c), savedApps(c), savedData(c))
				}
				return conn.Show(env, reply, output.TableOrHint(table, `No backups. See "waypoint backup status".`))
			})
		},
	}
}

func listBackups(ctx context.Context, cc cli.Conn, project, workspace string) (*workspacepb.ListBackupsResponse, error) {
	request := &workspacepb.ListBackupsRequest{Project: project, Workspace: workspace}
	reply, err := workspacepb.NewRestoreServiceClient(cc).ListBackups(ctx, request)
	switch {
	case errs.Is(err, errs.Unimplemented):
		return nil, errs.New(errs.Unimplemented, `this needs release 0.4 on all servers: see "waypoint operator upgrade check"`)
	case err != nil:
		return nil, fmt.Errorf("list the backups of workspace %s: %w", workspace, err)
	}
	return reply, nil
}

func takenAt(env *cli.Env, c *checkpointpb.Checkpoint) string {
	return c.GetTakenAt().AsTime().In(env.Now().Location()).Format(restoreTimeLayout)
}

// savedApps returns a text such as "web v3, worker v2".
func savedApps(c *checkpointpb.Checkpoint) string {
	var names []string
	for _, app := range c.GetApps() {
		names = append(names, fmt.Sprintf("%s v%d", app.GetName(), app.GetVersion()))
	}
	return strings.Join(names, ", ")
}

// savedData returns a text such as "database db, volume uploads", without what was left out.
func savedData(c *checkpointpb.Checkpoint) string {
	var names []string
	for _, db := range c.GetDatabases() {
		if db.GetRepository() != nil {
			names = append(names, "database "+db.GetName())
		}
	}
	for _, v := range c.GetVolumes() {
		if v.GetBackupId() != "" {
			names = append(names, "volume "+v.GetName())
		}
	}
	if c.GetPartial() {
		return "partial: " + cmp.Or(strings.Join(names, ", "), "none")
	}
	return strings.Join(names, ", ")
}
