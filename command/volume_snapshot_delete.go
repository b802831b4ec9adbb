package command

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/copiespb"
	"waypoint/client/prepare"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/amount"
)

func volumeDeleteSnapshotCommand() *cli.Command {
	f := cli.NewFlags()
	scope := cli.ProjectScopeFlags(f)
	approve := cli.ApprovalFlag(f)
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Delete snapshots of a volume",
		Args:     "VOLUME SNAPSHOT...",
		Help: `The command asks for confirmation, and then deletes the snapshots on all of the volume's machines. The
current files, forks and backups are not affected. Nothing is deleted if a running deployment, fork or restore needs
one of the snapshots.

SNAPSHOT is an ID from "waypoint volume snapshots", or a value in the BEFORE column that only one snapshot has. You
can also pass the ID of a recent backup in the bucket. That selects the snapshot that the machines keep to restore
this backup faster.`,
		Examples: `waypoint volume delete-snapshot uploads web/v12
			waypoint volume delete-snapshot -auto-approve uploads v10 v11`,
		Flags:    f,
		Complete: f.FromCluster(volumesAndSnapshots),
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			if len(args) < 2 {
				return cli.Usagef("give the name of the volume, and at least one of its snapshots")
			}
			return conn.RunIn(ctx, env, scope, func(ctx context.Context, cc cli.Conn, sel *cli.Selection) error {
				all, err := listVolumes(ctx, cc, sel.Ref())
				if err != nil {
					return err
				}
				v, err := findCopies(all, args[0], sel)
				if err != nil {
					return err
				}
				ids, err := snapshotIDs(v, args[1:])
				if err != nil {
					return err
				}
				if err := approve.Confirm(env, output.Escape(describeDeletion(v, ids, env.Now()))); err != nil {
					return err
				}
				reply, err := copiespb.NewCopiesServiceClient(cc).DeleteSnapshots(ctx, &copiespb.DeleteSnapshotsRequest{
					Project: v.GetProject(), Workspace: v.GetWorkspace(), Name: v.GetName(), SnapshotIds: ids,
				})
				if err != nil {
					return fmt.Errorf("delete snapshots of volume %s: %w", v.GetName(), err)
				}
				done := output.Linef("Deleted %s of volume %s.", amount.Count(len(ids), "snapshot"), v.GetName())
				return conn.Show(env, reply, done)
			})
		},
	}
}

// volumesAndSnapshots lists the names of the volumes with copies, and the names and IDs of their snapshots.
func volumesAndSnapshots(ctx context.Context, cc cli.Conn, ref *apppb.Ref) (names []string) {
	volumes, _ := listVolumes(ctx, cc, ref)
	for _, v := range volumes {
		for _, s := range prepare.Restorable(v.GetCopies()) {
			names = append(names, v.GetVolume().GetName(), snapshotName(s), s.GetId())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// snapshotIDs returns the IDs of the snapshots that a user has named. It refuses a name that several snapshots have.
func snapshotIDs(v *copiespb.Volume, names []string) (ids []string, err error) {
	for _, name := range names {
		matches := snapshotsNamed(v, name)
		if cached := v.Snapshot(name); cached.GetKind() == copiespb.Snapshot_KIND_CACHE {
			matches = []*copiespb.Snapshot{cached}
		}
		if len(matches) == 0 {
			return nil, errs.New(errs.NotFound,
				`volume %s has no snapshot %q: see "waypoint volume snapshots %[1]s"`, v.GetName(), name)
		}
		if len(matches) > 1 {
			return nil, cli.Usagef(`volume %s has %d snapshots from before %q: `+
				`give an ID from "waypoint volume snapshots %[1]s"`, v.GetName(), len(matches), name)
		}
		ids = append(ids, matches[0].GetId())
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

func describeDeletion(v *copiespb.Volume, ids []string, now time.Time) string {
	var states []string
	for _, s := range v.GetSnapshots() {
		if slices.Contains(ids, s.GetId()) && s.IsListed() {
			states = append(states, fmt.Sprintf("%s (%s)", snapshotEvent(s), output.Ago(now, s.GetCreatedAt())))
		}
	}
	if len(states) == 0 {
		return fmt.Sprintf("A restore of volume %s/%s may then take longer. Delete %s?",
			v.GetProject(), v.GetName(), amount.Count(len(ids), "snapshot"))
	}
	return fmt.Sprintf("Volume %s/%s in workspace %s can then no longer go back to before %s. Delete %s?",
		v.GetProject(), v.GetName(), v.GetWorkspace(), strings.Join(states, " or "), amount.Count(len(ids), "snapshot"))
}
