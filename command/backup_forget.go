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
	f.Bool(&gone, "gone", "forget what the bucket has lost of the backups of all projects; their other parts stay")
	approve := cli.ApprovalFlag(f)
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Give up backups in the bucket",
		Args:     "[ID...]",
		Help: `Old backups thin out by themselves, except for those of a destroyed workspace or an earlier cluster or key,
and the last one with each app, volume and database. "waypoint backup list" shows their IDs.

The command names the folders of the bucket that only these backups needed. Delete them with the tools of your store.`,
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
