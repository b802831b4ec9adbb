package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/posener/complete"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/trashpb"
	"waypoint/client"
	"waypoint/client/prepare"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/internal/amount"
	"waypoint/internal/backup"
)

// trashFlags adds -project and -workspace, and returns a function that makes a filter of them and of the arguments.
func trashFlags(f *cli.Flags) func(*cli.Env, []string) (*trashpb.Filter, error) {
	scope := cli.WholeProjectFlags(f)
	f.String(&scope.Workspace, "workspace", "", f.FromCluster(cli.WorkspaceNames), "the `workspace`; default: all")
	f.Alias("w", "workspace")
	return func(env *cli.Env, args []string) (*trashpb.Filter, error) {
		if len(args) > 1 {
			return nil, cli.Usagef("name at most one volume or database")
		}
		sel, err := scope.Find(env)
		if err != nil {
			return nil, err
		}
		return &trashpb.Filter{Project: sel.Project, Workspace: sel.Workspace, Name: strings.Join(args, "")}, nil
	}
}

func backupTrashCommand() *cli.Command {
	f := cli.NewFlags()
	filterOf := trashFlags(f)
	var empty bool
	f.Bool(&empty, "empty", "delete these objects permanently, to free space in the bucket")
	approve := cli.ApprovalFlag(f)
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Show what was deleted or replaced in a project's backups",
		Args:     "[VOLUME|DATABASE]",
		Help: `When a database or a job deletes or replaces an object in the cluster's bucket, the old object stays in
the bucket's trash for a week. Most of this is routine: old backups expire, and each PostgreSQL backup replaces a few
small objects.

"waypoint backup undelete" restores the objects. Both commands are for admins.`,
		Examples: `waypoint backup trash -project=shop
			waypoint backup trash -project=shop -empty uploads`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			filter, err := filterOf(env, args)
			if err != nil {
				return err
			}
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				api := trashpb.NewTrashServiceClient(cc)
				list, err := api.List(ctx, filter, client.Waits(backup.VerifyLimit))
				if err != nil {
					return fmt.Errorf("list the trash of project %s: %w", filter.GetProject(), err)
				}
				if !empty {
					return conn.Show(env, list, func(w io.Writer) error { return writeTrash(w, env, list) })
				}
				if err := approve.Confirm(env, emptyTrashQuestion(filter, list)); err != nil {
					return err
				}
				reply, err := api.Empty(ctx, filter, client.Waits(backup.VerifyLimit))
				if err != nil {
					return fmt.Errorf("empty the trash of project %s: %w", filter.GetProject(), err)
				}
				return conn.Show(env, reply, output.Linef("Deleted %s with %s.",
					amount.Count(reply.GetObjects(), "object"), amount.Bytes(reply.GetBytes())))
			})
		},
	}
}

func writeTrash(w io.Writer, env *cli.Env, list *trashpb.ListResponse) error {
	table := output.NewTable("TIME", "WORKSPACE", "REPOSITORY", "DELETED", "REPLACED", "SIZE")
	for _, c := range list.GetChanges() {
		table.Row(prepare.LocalTime(c.GetAt().AsTime(), env.Now()), c.GetRepository().GetWorkspace(),
			c.GetRepository().GetName(), fmt.Sprint(c.GetDeleted()), fmt.Sprint(c.GetReplaced()),
			amount.Bytes(c.GetBytes()))
	}
	if list.GetOmitted() > 0 {
		fmt.Fprintf(env.Stderr, "Warning: the list lacks %s: name a workspace, a volume or a database.\n",
			amount.Count(list.GetOmitted(), "later row"))
	}
	return output.TableOrHint(table, "The trash is empty.")(w)
}

func emptyTrashQuestion(filter *trashpb.Filter, list *trashpb.ListResponse) string {
	var objects, bytes uint64
	for _, c := range list.GetChanges() {
		objects += c.GetDeleted() + c.GetReplaced()
		bytes += c.GetBytes()
	}
	count := amount.Count(objects, "object")
	if list.GetOmitted() > 0 {
		count = "more than " + count
	}
	return fmt.Sprintf("Nobody can undelete them afterward. Delete %s with %s from the trash of project %s?",
		count, amount.Bytes(bytes), filter.GetProject())
}

func backupUndeleteCommand() *cli.Command {
	f := cli.NewFlags()
	filterOf := trashFlags(f)
	var at string
	request := &trashpb.UndeleteRequest{}
	f.String(&at, "at", "", complete.PredictAnything,
		"undo the changes since this `time`: "+
			`"2026-03-01 10:30:15" in this machine's time zone, RFC 3339, or "2h" ago`)
	f.Bool(&request.RemoveAdded, "remove-added", "also move all objects that were added since then to the trash")
	approve := cli.ApprovalFlag(f)
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Restore deleted or replaced objects of backups",
		Args:     "[VOLUME|DATABASE]",
		Help: `The command restores the earlier content of each object that was deleted or replaced since the -at
time. The cluster then checks the backups again. "waypoint backup trash" shows the times. Your sites and their data do
not change.

Objects that were added since then are kept, because later backups need them. If a restore still fails, run the
command again with -remove-added, which discards those later backups. Everything that the command replaces or removes
goes to the trash.

Each volume or database whose backups change gets a new repository, so its next backup is a full backup.`,
		Examples: `waypoint backup undelete -project=shop -at="2026-03-01 10:30:15" db
			waypoint backup undelete -project=shop -at=2h -remove-added`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, args []string) (err error) {
			if at == "" {
				return cli.Usagef(`-at is missing: "waypoint backup trash" shows when objects were deleted`)
			}
			since, err := parseRestoreTime(at, env.Now())
			if err != nil {
				return err
			}
			request.At = timestamppb.New(since)
			request.Filter, err = filterOf(env, args)
			if err != nil {
				return err
			}
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				reply, err := undelete(ctx, env, cc, approve, request)
				if err != nil {
					return err
				}
				err = conn.Show(env, reply, output.Linef("Brought back %s, and moved %s to the trash.",
					amount.Count(reply.GetRestored(), "object"), amount.Count(reply.GetRemoved(), "added object")))
				if err == nil && reply.GetProblem() != "" {
					return errors.New(reply.GetProblem())
				}
				return err
			})
		},
	}
}

// undelete asks what a request would change, lets the user confirm that, and carries the request out.
func undelete(
	ctx context.Context, env *cli.Env, cc cli.Conn, approve *cli.Approval, request *trashpb.UndeleteRequest,
) (*trashpb.UndeleteResponse, error) {
	send := func(dryRun bool) (*trashpb.UndeleteResponse, error) {
		request.DryRun = dryRun
		reply, err := trashpb.NewTrashServiceClient(cc).Undelete(ctx, request, client.Waits(backup.VerifyLimit))
		if err != nil {
			return nil, fmt.Errorf("undelete the backups of project %s: %w", request.GetFilter().GetProject(), err)
		}
		return reply, nil
	}
	plan, err := send(true)
	if err != nil {
		return nil, err
	}
	if len(plan.GetRepositories()) == 0 {
		return send(false) // The check is still due, as after an interrupted attempt.
	}
	var names []string
	for _, r := range plan.GetRepositories() {
		names = append(names, output.Escape(r.GetWorkspace()+"/"+r.GetName()))
	}
	effect := fmt.Sprintf("This brings back %s as of %s, in %s.", amount.Count(plan.GetRestored(), "object"),
		prepare.LocalTime(request.GetAt().AsTime(), env.Now()), strings.Join(names, ", "))
	if plan.GetRemoved() > 0 {
		effect += fmt.Sprintf(" It moves %s to the trash, so later backups cannot be restored.",
			amount.Count(plan.GetRemoved(), "added object"))
	}
	if err := approve.ConfirmEffect(env, effect+" The next backups will be full ones.", "Go on?"); err != nil {
		return nil, err
	}
	return send(false)
}
