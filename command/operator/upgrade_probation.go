package operator

import (
	"context"
	"fmt"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/protocol"
	"waypoint/protocol/upgrade"
)

// UpgradeFinalizeCommand returns the command "operator upgrade finalize".
func UpgradeFinalizeCommand() *cli.Command {
	f := cli.NewFlags()
	approval := cli.ApprovalFlag(f)
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "End the probation of a new release",
		Help: `After an upgrade, the servers write only what the previous release can read, so that they can go back to it.
Some features of the new release wait meanwhile. This command turns those on, and closes the way back. All servers
must be up, and run the new release.

The cluster does the same by itself a day after the last server's upgrade, if nothing has got worse.`,
		Examples: `waypoint operator upgrade finalize`,
		Flags:    f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				api := clusterpb.NewClusterClient(cc)
				if err := confirmFinalizing(ctx, env, api, approval); err != nil {
					return err
				}

				reply, err := api.FinalizeUpgrade(ctx, &clusterpb.FinalizeUpgradeRequest{})
				if err != nil {
					return fmt.Errorf("finalize the upgrade: %w", err)
				}
				if reply.GetUnchanged() {
					return conn.Show(env, reply, output.Linef("No release is on probation, so there is nothing to finalize."))
				}
				return conn.Show(env, reply, output.Linef("The upgrade to %s is finalized, and all its features are on.", reply.GetRelease()))
			})
		},
	}
}

// confirmFinalizing asks the user, unless there is no way back to lose.
func confirmFinalizing(ctx context.Context, env *cli.Env, api clusterpb.ClusterClient, approval *cli.Approval) error {
	reply, err := api.Members(ctx, &clusterpb.MembersRequest{})
	if err != nil {
		return fmt.Errorf("list the servers: %w", err)
	}

	p := upgrade.ProbationOfMembers(reply.GetMembers(), reply.GetActiveNodeVersion())
	if p == nil || p.Finalizing || len(p.Waiting) > 0 {
		return nil
	}
	question := fmt.Sprintf("Afterward, the servers cannot go back to %s. Finalize the upgrade to %s?", p.Previous, p.Release)
	return approval.Confirm(env, output.Escape(question))
}

// UpgradeHoldCommand returns the command "operator upgrade hold".
func UpgradeHoldCommand() *cli.Command {
	f := cli.NewFlags()
	request := &clusterpb.HoldUpgradeRequest{}
	f.Bool(&request.Cancel, "cancel", "let the cluster finalize the upgrade by itself again")
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Keep a new release on probation",
		Help: `The cluster no longer finalizes the upgrade by itself, so the servers can go back to the previous release for as
long as you like. Some features of the new release wait until you run "` + protocol.FinalizeCommand + `".`,
		Examples: `waypoint operator upgrade hold
			waypoint operator upgrade hold -cancel`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			return conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				reply, err := clusterpb.NewClusterClient(cc).HoldUpgrade(ctx, request)
				if err != nil {
					return fmt.Errorf("hold the upgrade: %w", err)
				}

				message := output.Linef("Release %s stays on probation until you run %q.", reply.GetRelease(), protocol.FinalizeCommand)
				if request.GetCancel() {
					message = output.Linef("The upgrade to %s is finalized after %s, if nothing has got worse.",
						reply.GetRelease(), reply.GetEndsAt().AsTime().Format(time.DateTime+" MST"))
				}
				return conn.Show(env, reply, message)
			})
		},
	}
}
