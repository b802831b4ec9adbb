package command

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/posener/complete"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/jobpb"
	"waypoint/api/outdatedpb"
	"waypoint/client/prepare"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/internal/cron"
)

const updateHelp = `It deploys the apps whose tags have moved, with the settings that they have now, and runs their migrations.
It needs no project file, and edits none. The update is atomic: visitors wait meanwhile, and after a failure all versions
and data are as before. If no tag has moved, nothing stops. An update also fails if an image's HEALTHCHECK no longer
passes, if recently visited paths get a worse status, or if a VOLUME has moved away from the data.

With -follow=patch, an app at 1.2.3 gets 1.2.4, and with -follow=minor also 1.3.0. No app gets another major version,
or another format of a database's files. Images that share a version move together. A later "waypoint up" keeps the
newer tag until you change the tag in the project file.

An app whose registry does not answer stays as it is. The others are updated, and the exit code is 1.

Afterward the members of database blocks whose tags have moved restart one at a time. That is not reverted.

A weekly update is rehearsed first where there is room. It skips those blocks, and builds that have failed or were
rolled back. Its result is notified.`

func updateCommand() *cli.Command {
	f := cli.NewFlags()
	var weekly, follow string
	var minAge time.Duration
	var allowMajor []string
	var retain uint
	f.String(&weekly, "weekly", "", complete.PredictSet("off"),
		"update nothing now, but every week at this `time`, such as \"sun 03:00 Europe/Berlin\"; \"off\" ends that")
	f.Duration(&minAge, "min-age", outdatedpb.DefaultMinAge, "with -weekly: take only builds that have been known for this `duration`")
	f.String(&follow, "follow", "", complete.PredictSet(outdatedpb.FollowPatch, outdatedpb.FollowMinor, outdatedpb.FollowNone),
		"also take newer tags of this `kind`: patch, minor or none; default: that of the weekly update")
	allowMajorFlag(f, &allowMajor)
	checks := checkFlags(f)
	retainFlag(f, &retain)
	opts := newDatabaseJobFlags(f).withRehearseFlag(f)
	return &cli.Command{
		Synopsis: "Deploy newer builds and versions of the images",
		Help:     updateHelp,
		Examples: `waypoint update -rehearse
			waypoint update -project=shop
			waypoint update -weekly="sun 03:00 Europe/Berlin" -follow=minor`,
		Flags:   f,
		Signals: true,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			if !outdatedpb.IsFollow(follow) {
				return cli.Usagef("-follow %s", outdatedpb.FollowRule)
			}
			window, err := parseWindow(f, weekly, follow, minAge)
			if err != nil {
				return err
			}
			sel, err := opts.scope.Select(env)
			if err != nil {
				return err
			}
			sel.File = nil // The job does not evaluate the project file.
			return opts.connect(ctx, env, func(ctx context.Context, cc cli.Conn) error {
				if _, err := listImages(ctx, cc, sel.Ref()); err != nil {
					return err
				}
				if err := checkFollows(ctx, cc, sel, follow); err != nil {
					return err
				}
				if window != nil {
					return setWindow(ctx, env, cc, opts.conn, sel, window)
				}
				found, err := inspectWorkspace(ctx, cc, sel.Project, sel.Workspace)
				if err != nil {
					return err
				}
				bound := opts.onHost(env, found.GetHost())
				spec, err := bound.spec(env, jobpb.Operation_OPERATION_UPDATE, sel)
				if err != nil {
					return err
				}
				if err := checks(spec); err != nil {
					return err
				}
				spec.AllowMajor = allowMajor
				spec.Follow = follow
				spec.PruneRetain = uint32(retain)
				if bound.rehearses {
					return bound.rehearse(ctx, env, cc, sel, spec)
				}
				return bound.submit(ctx, env, cc, sel, spec)
			})
		},
	}
}

// checkFollows refuses -follow for servers that would ignore it.
func checkFollows(ctx context.Context, cc cli.Conn, sel *cli.Selection, follow string) error {
	if follow == "" {
		return nil
	}
	found, err := inspectWorkspace(ctx, cc, sel.Project, sel.Workspace)
	if err == nil && !found.GetRehearses() {
		return errs.New(errs.Unimplemented, `-follow needs release 0.6 on all servers: see "waypoint operator upgrade check"`)
	}
	return err
}

// parseWindow returns nil without -weekly, and an empty window for "off".
func parseWindow(f *cli.Flags, weekly, follow string, minAge time.Duration) (*outdatedpb.Window, error) {
	switch {
	case !f.IsSet("weekly") && f.IsSet("min-age"):
		return nil, cli.Usagef("-min-age needs -weekly")
	case !f.IsSet("weekly"):
		return nil, nil
	case slices.ContainsFunc([]string{"rehearse", "allow-major", "max-start", "skip-checks", "prune-retain"}, f.IsSet):
		return nil, cli.Usagef("-rehearse, -allow-major, -max-start, -skip-checks and -prune-retain are for one update, " +
			"and not for -weekly")
	case weekly == "off":
		return &outdatedpb.Window{}, nil
	}
	if _, err := cron.ParseWeekly(weekly); err != nil {
		return nil, cli.Usagef("-weekly: %v", err)
	}
	window := outdatedpb.NewWindow(weekly, follow)
	window.MinAge = durationpb.New(minAge)
	return window, nil
}

func setWindow(
	ctx context.Context, env *cli.Env, cc cli.Conn, conn *cli.Connection, sel *cli.Selection, window *outdatedpb.Window,
) error {
	request := &outdatedpb.ConfigureRequest{Project: sel.Project, Workspace: sel.Workspace, Window: window}
	reply, err := outdatedpb.NewOutdatedServiceClient(cc).Configure(ctx, request)
	if err != nil {
		return fmt.Errorf("set the weekly update: %w", err)
	}
	name := inWorkspace(sel.Project, sel.Workspace)
	if window.GetStart() == "" {
		return conn.Show(env, reply, output.Linef("The weekly update of %s is off.", name))
	}
	if hosts, err := prepare.AgentHosts(ctx, cc); err == nil && len(hosts) == 0 {
		fmt.Fprintln(env.Stderr, `Warning: a weekly update needs a permanent runner: start "waypoint runner agent".`)
	}
	return conn.Show(env, reply, output.Linef("The cluster updates %s %s.", name, describeWindow(window)))
}

func describeWindow(window *outdatedpb.Window) string {
	what := "builds"
	if follow := window.GetFollow(); follow != "" {
		what += " and " + follow + " versions"
	}
	return fmt.Sprintf("every %s to %s that are at least %s old", window.GetStart(), what, amount.Span(window.GetMinAge().AsDuration()))
}
