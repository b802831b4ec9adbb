package command

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"waypoint/api/previewpb"
	"waypoint/command/cli"
	"waypoint/errs"
)

// previewDestroyFlags are the flags of "waypoint preview destroy".
type previewDestroyFlags struct {
	all, detach bool

	scope    *cli.Scope
	approval *cli.Approval
	conn     *cli.Connection
}

func previewDestroyCommand() *cli.Command {
	f := cli.NewFlags()
	opts := &previewDestroyFlags{scope: cli.WholeProjectFlags(f)}
	f.Bool(&opts.all, "all", "destroy all previews of the project")
	f.Bool(&opts.detach, "detach", "do not wait until the preview is gone")
	opts.approval = cli.ApprovalFlag(f)
	opts.conn = cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Remove a preview with its data",
		Args:     "[NUMBER]",
		Help: `It succeeds if there is no such preview, so CI can run it for every pull request that is closed. If the
removal fails or the command is interrupted, the cluster continues until nothing is left.

An open pull request gets a new preview, with fresh data, at its next push.`,
		Examples: `waypoint preview destroy 42
			waypoint preview destroy -all -project=shop -auto-approve`,
		Flags:    f,
		Complete: f.FromCluster(previewNumbers),
		Signals:  true,
		Run:      opts.run,
	}
}

func (opts *previewDestroyFlags) run(ctx context.Context, env *cli.Env, args []string) (err error) {
	var number uint64
	if opts.all {
		err = cli.NoArgs(args)
	} else {
		number, err = pullRequestArg(args)
	}
	if err != nil {
		return err
	}
	return opts.conn.RunIn(ctx, env, opts.scope, func(ctx context.Context, cc cli.Conn, sel *cli.Selection) error {
		numbers, err := opts.choose(ctx, env, cc, sel.Project, number)
		if err != nil {
			return err
		}
		return opts.destroy(ctx, env, cc, sel.Project, numbers)
	})
}

// choose returns the pull requests whose previews the user agrees to destroy.
func (opts *previewDestroyFlags) choose(
	ctx context.Context, env *cli.Env, cc cli.Conn, project string, number uint64,
) (numbers []uint64, err error) {
	reply, err := listPreviews(ctx, cc, project, number)
	if err != nil {
		return nil, err
	}
	previews := reply.GetPreviews()
	if !opts.all {
		// The cluster says why it lists no such preview: there is none, or it is not the user's to destroy.
		previews = []*previewpb.Preview{{Number: number}}
	}
	if len(previews) == 0 {
		fmt.Fprintf(env.Stderr, "Project %s has no previews.\n", project)
		return nil, nil
	}
	// Those that wait go first, or they would start in the place of the others.
	slices.SortStableFunc(previews, func(a, b *previewpb.Preview) int { return cmp.Compare(a.State, b.State) })
	var names []string
	for _, p := range previews {
		numbers = append(numbers, p.GetNumber())
		names = append(names, previewpb.Workspace(p.GetNumber()))
	}
	question := fmt.Sprintf("Destroy %s of project %s, with all data?", strings.Join(names, ", "), project)
	return numbers, opts.approval.Confirm(env, question)
}

func (opts *previewDestroyFlags) destroy(
	ctx context.Context, env *cli.Env, cc cli.Conn, project string, numbers []uint64,
) error {
	var begun []uint64
	for _, number := range numbers {
		name := previewpb.Workspace(number)
		request := &previewpb.DestroyRequest{Project: project, Number: number}
		_, err := previewpb.NewPreviewServiceClient(cc).Destroy(ctx, request)
		switch {
		case errs.Is(err, errs.NotFound):
			fmt.Fprintf(env.Stderr, "Project %s has no preview %s.\n", project, name)
		case err != nil:
			return fmt.Errorf("destroy preview %s: %w", name, err)
		case opts.detach:
			fmt.Fprintf(env.Stderr, "Preview %s is being removed.\n", name)
		default:
			begun = append(begun, number)
		}
	}
	for _, number := range begun {
		follower := &previewFollower{env: env, cc: cc, json: opts.conn.JSON, project: project, number: number}
		if err := follower.awaitRemoval(ctx); err != nil {
			return err
		}
		if !opts.conn.JSON {
			fmt.Fprintf(env.Stdout, "Destroyed preview %s.\n", previewpb.Workspace(number))
		}
	}
	return nil
}
