package command

import (
	"context"
	"fmt"
	"io"

	"waypoint/api/checkpointpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/internal/amount"
)

func backupForgetCommand() *cli.Command {
	f := cli.NewFlags()
	var gone bool
	f.Bool(&gone, "gone",
		"forget the parts of backups that are missing from the bucket, in all projects; the other parts are kept")
	approve := cli.ApprovalFlag(f)
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Stop keeping backups in the bucket",
		Args:     "[ID...]",
		Help: `Old backups expire automatically, with two exceptions: the backups of a destroyed workspace, an earlier
cluster or an earlier key, and the last backup that contains each app, volume and database. Use this command for
those. "waypoint backup list" shows their IDs.

The command lists the folders in the bucket that only the forgotten backups needed. Delete these folders with your
storage provider's tools.`,
		Examples: `waypoint backup forget 01JN3Q8Z5T2W7C9XKD4M6RBVEA
			waypoint backup forget -gone`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, ids []string) error {
			if len(ids) == 0 && !gone {
				return cli.Usagef(`the ID of a backup is missing: see "waypoint backup list"`)
			}
			count := amount.Count(len(ids), "backup")
			if gone {
				count = "the parts of backups that are gone from the bucket"
			}
			if err := approve.Confirm(env, "A forgotten backup cannot be restored from the bucket. Forget "+count+"?"); err != nil {
				return err
			}
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				request := &checkpointpb.ForgetRequest{Ids: ids, Incomplete: gone}
				reply, err := checkpointpb.NewBackupServiceClient(cc).Forget(ctx, request)
				if err != nil {
					return fmt.Errorf("forget %s: %w", count, err)
				}
				return conn.Show(env, reply, func(w io.Writer) error {
					for _, location := range reply.GetUnused() {
						fmt.Fprintf(w, "No longer needed: %s\n", output.Escape(location))
					}
					if gone {
						return output.Linef("Forgot what was gone of %s.", amount.Count(len(reply.GetIds()), "backup"))(w)
					}
					return output.Linef("Forgot %s.", count)(w)
				})
			})
		},
	}
}
