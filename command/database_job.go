package command

import (
	"bufio"
	"context"
	"fmt"
	"strings"

	"github.com/posener/complete"

	"waypoint/api/databasepb"
	"waypoint/api/jobpb"
	"waypoint/client/prepare"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/database/inapp"
)

// newDatabaseJobFlags is like newJobFlags, for the commands that create, replace or remove a database. Their jobs need
// no project file.
func newDatabaseJobFlags(f *cli.Flags) *jobFlags { return newDataJobFlags(f, cli.ProjectScopeFlags(f)) }

// newDataJobFlags adds the flags of a job that runs where the data of its scope is.
func newDataJobFlags(f *cli.Flags, scope *cli.Scope) *jobFlags {
	opts := &jobFlags{scope: scope}
	opts.placeFlags.add(f)
	f.Bool(&opts.detach, "detach", "with -remote: print the job's ID and do not wait")
	f.String(&opts.entrypoint, "entrypoint", "", complete.PredictFiles("*"),
		"`path` of waypoint-entrypoint; default: next to this program, then in PATH")
	f.SetGroup(cli.RunnerGroup, "detach", "entrypoint")
	opts.log = cli.JobLogFlags(f)
	opts.conn = cli.CallFlags(f)
	return opts
}

// submitForDatabase runs a job about a database on this host, or on any host if host is empty.
func (opts *jobFlags) submitForDatabase(
	ctx context.Context,
	env *cli.Env,
	cc cli.Conn,
	sel *cli.Selection,
	host string,
	op jobpb.Operation,
	work *jobpb.DatabaseWork,
) error {
	withoutFile := *sel
	withoutFile.File = nil // The job does not evaluate the project file, so its variables need no values.
	if err := opts.choosePlace(ctx, cc); err != nil {
		return err
	}
	onHost := opts.onHost(env, host)
	if err := onHost.checkPlace(); err != nil {
		return err
	}
	spec, err := onHost.spec(env, op, &withoutFile)
	if err != nil {
		return err
	}
	spec.Database = work
	return onHost.submit(ctx, env, cc, &withoutFile, spec)
}

// whenStarted returns a function for withDatabase that first starts a database which a restore has left stopped.
func whenStarted(env *cli.Env, conn *cli.Connection, scope *cli.Scope, run databaseFunc) databaseFunc {
	return func(ctx context.Context, cc cli.Conn, sel *cli.Selection, status *databasepb.Status) error {
		db := status.GetDatabase()
		if !db.IsStopped() {
			return run(ctx, cc, sel, status)
		}
		fmt.Fprintf(env.Stderr, "Starting %s, which has been stopped since a restore replaced it.\n", db.Name())
		opts := newDataJobFlags(cli.NewFlags(), scope)
		opts.conn = conn
		aside := *env
		aside.Stdout = env.Stderr // The command's own output may be a dump.
		host, work := db.GetSpec().GetPlacement().GetRunnerHost(), &jobpb.DatabaseWork{Name: db.Name()}
		if err := opts.submitForDatabase(ctx, &aside, cc, sel, host, jobpb.Operation_OPERATION_DATABASE_REPAIR, work); err != nil {
			return err
		}
		return withDatabase(ctx, env, conn, scope, []string{db.Name()}, run)
	}
}

func databaseRepairCommand() *cli.Command {
	f := cli.NewFlags()
	var force bool
	f.Bool(&force, "force", "go on without the members that have failed, even if the others may be missing confirmed writes")
	opts := newDatabaseJobFlags(f)
	return &cli.Command{
		Synopsis: "Add or replace the missing members of a database",
		Args:     "[NAME]",
		Help: `A member is one of a database's containers. If a member's machine has left the swarm, or has failed for five
minutes, a free machine gets a member in its place. If the primary has no replica left, that happens at once. A database
with too few members gets more: three with three machines, and four with five servers, unless its database block sets
members. The cluster does all this by itself. This command also starts a database that was stopped when a restore
replaced it.

If only one member is left and it has all confirmed writes, it accepts writes alone. If the members that run may be
missing some, the command fails. In that case, bring another machine back, restore a backup, or accept the loss with
-force.

` + databaseHelp,
		Examples: `waypoint database repair
			waypoint database repair db -force`,
		Flags:    f,
		Signals:  true,
		Complete: f.FromCluster(databaseNames),
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			run := func(ctx context.Context, cc cli.Conn, sel *cli.Selection, status *databasepb.Status) error {
				if inapp.IsApp(status) {
					return refuseForRedis(ctx, cc, sel, status.GetDatabase(), repairRedisAdvice)
				}
				work := &jobpb.DatabaseWork{Name: status.GetDatabase().Name(), Force: force}
				const operation = jobpb.Operation_OPERATION_DATABASE_REPAIR
				return opts.submitForDatabase(ctx, env, cc, sel, prepare.HostOfRunning(status), operation, work)
			}
			return withDatabase(ctx, env, opts.conn, opts.scope, args, run)
		},
	}
}

func databaseDestroyCommand() *cli.Command {
	f := cli.NewFlags()
	var confirmed string
	var force bool
	f.Bool(&force, "force", "destroy the database even if apps use it")
	f.String(&confirmed, "confirm", "", complete.PredictNothing,
		"confirm with the database's `name` instead of at the prompt; required without a terminal")
	opts := newDatabaseJobFlags(f)
	last := lastBackupFlag(f, opts)
	return &cli.Command{
		Synopsis: "Destroy a database and its data",
		Args:     "[NAME]",
		Help: `The command asks you to type the database's name. If the cluster has a bucket, it makes a final backup.
It then deletes the data and the backups on the database's machines. Backups in a bucket are kept. A machine that is
down deletes its data when it returns. For Redis in a plain (not replicated) volume, the command says how to delete that.

You cannot destroy a database that a serving or running app uses. "waypoint destroy" does not delete their data. Remove
the database block from the project file too, or "waypoint up" creates an empty database again. ` + databaseHelp,
		Examples: `waypoint database destroy db2
			waypoint database destroy db2 -confirm=db2`,
		Flags:    f,
		Signals:  true,
		Complete: f.FromCluster(databaseNames),
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			if len(args) > 1 {
				return cli.Usagef("name one database, not %d", len(args))
			}
			return opts.conn.RunIn(ctx, env, opts.scope, func(ctx context.Context, cc cli.Conn, sel *cli.Selection) error {
				status, err := findToDestroy(ctx, cc, sel, args)
				if err != nil {
					return err
				}

				db := status.GetDatabase()
				if inapp.IsApp(status) {
					return redisRemoval{opts: opts, last: last, confirmed: confirmed, force: force}.run(ctx, env, cc, sel, db)
				}
				if err := confirmDatabase(ctx, env, cc, db, confirmed, last); err != nil {
					return err
				}
				work := &jobpb.DatabaseWork{Name: db.Name(), Force: force}
				const operation = jobpb.Operation_OPERATION_DATABASE_DESTROY
				return last.sayWayBack(ctx, env, cc, opts.submitForDatabase(ctx, env, cc, sel, prepare.HostOfRunning(status), operation, work))
			})
		},
	}
}

// confirmDatabase has the user confirm that a database is destroyed, and makes its last backup.
func confirmDatabase(ctx context.Context, env *cli.Env, cc cli.Conn, db *databasepb.Database, given string, last *lastBackup) error {
	backups := ", and all its backups."
	if db.GetSpec().Location() != "" {
		backups = "; its backups stay in the bucket."
	}
	warning := fmt.Sprintf("This deletes all data of %s in workspace %s%s",
		output.AppPath(db.GetApp()), db.GetApp().GetWorkspace(), backups)
	switch {
	case db.GetKeptFor() != "":
		warning += " The backup " + db.GetKeptFor() + ", from before a restore, needs that data."
	case db.GetState() == databasepb.State_STATE_READY:
		hasOwnBucket := db.GetSpec().Location() != "" && !db.GetSpec().GetStore().GetGateway()
		if text := last.plan(ctx, cc, db.GetApp().GetProject(), db.GetApp().GetWorkspace(), db.Name()); last.HasBucket || !hasOwnBucket {
			warning += " " + text
		}
	}
	if err := confirmName(env, warning, "database", db.Name(), given); err != nil {
		return err
	}
	return last.take(ctx, env, cc, given != "")
}

// confirmName has the user confirm a warning about a database or a volume, by typing its name. It does not ask if
// -confirm has given a name.
func confirmName(env *cli.Env, warning, kind, name, given string) error {
	if given == "" {
		if !env.Terminal.Is(env.Stdin) {
			return cli.Usagef("%s There is no terminal to confirm on: pass -confirm=%s", warning, name)
		}
		fmt.Fprintf(env.Stderr, "%s\nType its name to go on: ", warning)
		given, _ = bufio.NewReader(env.Stdin).ReadString('\n') // A missing answer fails the check below.
	}
	given = strings.TrimSpace(given)
	if given != name {
		return fmt.Errorf("%q is not the name of %s %s: nothing was destroyed", given, kind, name)
	}
	return nil
}
