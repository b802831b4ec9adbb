package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/checkpointpb"
	"waypoint/api/jobpb"
	"waypoint/api/workspacepb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/pace"
)

// testRemovalLimit is how long "backup test" waits for the cluster to remove the fork of a test.
const testRemovalLimit = 5 * time.Minute

func backupTestCommand() *cli.Command {
	f := cli.NewFlags()
	opts := &jobFlags{scope: backupScopeFlags(f), log: cli.JobLogFlags(f), conn: cli.CallFlags(f)}
	opts.remote = true
	var off, on bool
	f.Bool(&off, "off", "turn off the weekly test of one workspace, and its alerts")
	f.Bool(&on, "on", "turn the weekly test on again")
	return &cli.Command{
		Synopsis: "Test that workspaces can be restored from their backups",
		Help: `A test restores the newest backup into a fork, waits until the fork's apps pass their health checks,
and removes the fork. These apps get no visitors and cannot access the network outside the cluster. The cluster tests
each workspace automatically every week.

Without -project, the command tests the project in this directory. Outside a project's directory, it tests all
projects. The exit code is 0 only if all tests ran and passed.

With -off or -on, no test runs. These flags apply to the workspace "default" unless you select another.`,
		Examples: `waypoint backup test
			waypoint backup test -project=shop -workspace=staging
			waypoint backup test -project=shop -off`,
		Flags:   f,
		Signals: true,
		Run: func(ctx context.Context, env *cli.Env, args []string) error {
			if off && on {
				return cli.Usagef("give either -off or -on")
			}
			list := &listFlags{scope: opts.scope, conn: opts.conn}
			return list.filtered(ctx, env, args, func(ctx context.Context, cc cli.Conn, ref *apppb.Ref) error {
				if off || on {
					return setWeeklyTest(ctx, env, cc, opts.conn, ref, off)
				}
				return testWorkspaces(ctx, env, cc, opts, ref)
			})
		},
	}
}

func setWeeklyTest(ctx context.Context, env *cli.Env, cc cli.Conn, conn *cli.Connection, ref *apppb.Ref, off bool) error {
	if ref.GetProject() == "" {
		return cli.Usagef("-off and -on need a project: add -project=NAME")
	}
	workspace := cmp.Or(ref.GetWorkspace(), "default")
	setting := "on"
	if off {
		setting = "off"
	}
	request := &checkpointpb.SetTestRequest{Project: ref.GetProject(), Workspace: workspace, Off: off}
	reply, err := checkpointpb.NewBackupServiceClient(cc).SetTest(ctx, request)
	if err != nil {
		return fmt.Errorf("turn the weekly test %s: %w", setting, err)
	}
	return conn.Show(env, reply, output.Linef("The weekly test of %s is %s.", inWorkspace(ref.GetProject(), workspace), setting))
}

// testWorkspaces tests the selected workspaces one after another.
func testWorkspaces(ctx context.Context, env *cli.Env, cc cli.Conn, opts *jobFlags, ref *apppb.Ref) error {
	status, err := backupStatus(ctx, cc, ref)
	if err != nil {
		return err
	}
	if status.GetLocation() == "" {
		return errs.New(errs.Conflict, "%s", status.GetProblem())
	}
	if !slices.ContainsFunc(status.GetWorkspaces(), (*checkpointpb.WorkspaceStatus).GetCovered) {
		return errs.New(errs.NotFound, `there are no backups to test: see "waypoint backup status"`)
	}
	return eachCovered(status, func(w *checkpointpb.WorkspaceStatus, name string) error {
		fmt.Fprintf(env.Stderr, "Testing the backup of %s.\n", output.Escape(name))
		err := testWorkspace(ctx, env, cc, opts, w)
		if err == nil && !opts.conn.JSON {
			fmt.Fprintf(env.Stdout, "The test of %s has passed.\n", output.Escape(name))
		}
		return err
	})
}

func testWorkspace(ctx context.Context, env *cli.Env, cc cli.Conn, opts *jobFlags, w *checkpointpb.WorkspaceStatus) error {
	if w.GetCheckpointId() == "" {
		return errs.New(errs.NotFound, `it has no complete backup yet: run "waypoint backup now"`)
	}
	spec := jobpb.NewRestoreTest(w.GetProject(), w.GetCheckpointId())
	fork := &cli.Selection{Project: spec.GetProject(), Workspace: spec.GetWorkspace()}
	result := opts.submit(ctx, env, cc, fork, spec)
	if errs.Is(result, errs.Canceled) || errors.Is(result, cli.ErrInterrupted) {
		return result
	}
	ctx, stop := env.Interruptible(ctx, jobSignals()...)
	defer stop()
	err := awaitRemoval(ctx, cc, fork)
	if ctx.Err() != nil {
		return interruptedOr(ctx, ctx.Err())
	}
	if err != nil && result == nil {
		fmt.Fprintf(env.Stderr, "Warning: workspace %s is not removed yet: see \"waypoint job list\".\n", fork.Workspace)
	}
	return result
}

// awaitRemoval returns when the fork of a test is gone, so that the next test can begin.
func awaitRemoval(ctx context.Context, cc cli.Conn, fork *cli.Selection) error {
	ctx, cancel := context.WithTimeout(ctx, testRemovalLimit)
	defer cancel()
	request := &workspacepb.InspectRequest{Project: fork.Project, Workspace: fork.Workspace}
	for range pace.Backoff(ctx, 100*time.Millisecond, time.Second) {
		found, err := workspacepb.NewWorkspaceServiceClient(cc).Inspect(ctx, request)
		if err != nil || found.GetContents().GetFork() == nil {
			return err
		}
	}
	return ctx.Err()
}
