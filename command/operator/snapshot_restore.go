package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/posener/complete"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/clusterpb"
	"waypoint/api/configpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/amount"
)

const snapshotRestoreHelp = `The command sets what users have configured back to what it was when the snapshot
was saved: projects, configuration variables, domains, and the settings of the URL service. Deleted projects
are restored with their builds; deploy them again. The command shows the changes and asks first.

Everything else stays: servers, tokens, jobs, deployments and releases. Revoked tokens stay revoked.
Applications keep running and stay connected; they get changed variables as after "waypoint config set".
Projects, apps and workspaces that are newer than the snapshot keep their configuration.

If all servers are lost, start a new one with "waypoint server run -restore" instead.`

// SnapshotRestoreCommand returns the command "operator snapshot restore".
func SnapshotRestoreCommand() *cli.Command {
	f := cli.NewFlags()
	approval := cli.ApprovalFlag(f)
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Set the configuration back to that in a snapshot",
		Args:     "FILE",
		Help:     snapshotRestoreHelp,
		Examples: `waypoint operator snapshot restore waypoint.snapshot`,
		Flags:    f,
		Predict:  complete.PredictFiles("*"),
		Run: cli.WithOneArg("FILE", func(ctx context.Context, env *cli.Env, path string) error {
			file, err := os.Open(env.Path(path))
			if err != nil {
				return errs.New(errs.Invalid, "restore snapshot: %w", err)
			}
			defer file.Close()
			if _, err := openArchive(file); err != nil {
				return fmt.Errorf("restore snapshot %s: %w", path, err)
			}
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				return restoreSnapshot(ctx, env, conn, clusterpb.NewClusterClient(cc), file, approval)
			})
		}),
	}
}

func restoreSnapshot(
	ctx context.Context,
	env *cli.Env,
	conn *cli.Connection,
	client clusterpb.ClusterClient,
	file *os.File,
	approval *cli.Approval,
) error {
	plan, err := sendSnapshot(ctx, client, file, true)
	if err != nil {
		return fmt.Errorf("check snapshot: %w", err)
	}
	if len(plan.GetChanges()) == 0 {
		message := output.Linef("The configuration is the same as in the snapshot. There is nothing to restore.")
		return conn.Show(env, plan, message)
	}
	if !conn.JSON {
		if err := showRestore(output.Escaping(env.Stdout), plan); err != nil {
			return err
		}
	}
	if err := approval.Confirm(env, "Restore the configuration?"); err != nil {
		return err
	}
	done, err := sendSnapshot(ctx, client, file, false)
	if err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	changes := amount.Count(len(done.GetChanges()), "change")
	return conn.Show(env, done, output.Linef("\nRestored the configuration (%s).", changes))
}

// sendSnapshot sends the archive and returns how the cluster differs from it. Unless check is set, the cluster also
// restores the objects that differ.
func sendSnapshot(
	ctx context.Context, client clusterpb.ClusterClient, file *os.File, check bool,
) (*clusterpb.RestoreSnapshotResponse, error) {
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	stream, err := client.RestoreSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	for {
		data := make([]byte, 64<<10)
		n, err := file.Read(data)
		if errors.Is(err, io.EOF) {
			return stream.CloseAndRecv()
		}
		if err != nil {
			return nil, err
		}
		err = stream.Send(&clusterpb.RestoreSnapshotRequest{Data: data[:n], Check: check})
		if errors.Is(err, io.EOF) { // The server has ended the stream, and its reply says why.
			return stream.CloseAndRecv()
		}
		if err != nil {
			return nil, err
		}
	}
}

func showRestore(w io.Writer, plan *clusterpb.RestoreSnapshotResponse) error {
	fields := &output.Fields{}
	describe := func(at *timestamppb.Timestamp, index uint64) string {
		return fmt.Sprintf("%s (entry %d)", at.AsTime().Format(time.RFC3339), index)
	}
	fields.Add("Snapshot", describe(plan.GetArchive().GetTime(), plan.GetArchive().GetIndex()))
	fields.Add("Cluster now", describe(plan.GetTime(), plan.GetIndex()))
	if err := fields.Write(w, ""); err != nil {
		return err
	}
	fmt.Fprint(w,
		"\nThese objects go back to what they were in the snapshot. "+
			"Everything else stays, and what runs keeps running.\n\n")
	table := output.NewTable("ACTION", "KIND", "NAME", "SCOPE", "DETAIL")
	for _, c := range plan.GetChanges() {
		where := ""
		if app := c.GetApp(); app != nil {
			where = output.ConfigScope(&configpb.Scope{
				Project:   app.GetProject(),
				App:       app.GetApp(),
				Workspace: app.GetWorkspace(),
			})
		}
		table.Row(c.GetAction(), c.GetKind(), c.GetName(), where, c.GetDetail())
	}
	return table.Write(w)
}
