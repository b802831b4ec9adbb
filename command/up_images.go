package command

import (
	"context"
	"errors"

	"github.com/posener/complete"

	"waypoint/api/jobpb"
	"waypoint/command/cli"
)

const imagesHelp = `If the tag of an image has moved to another build, the command says so. On a terminal it
asks first, unless the app has a pull_policy. It refuses another major version of a known database on existing files.`

func allowMajorFlag(f *cli.Flags, p *[]string) {
	f.List(p, "allow-major", complete.PredictAnything,
		"let this `app` start another major version of its database on the existing files; may be repeated")
}

// withImageQuestion makes a command ask before it deploys a tag that has moved. It returns its receiver.
func (opts *jobFlags) withImageQuestion(f *cli.Flags) *jobFlags {
	opts.approval = &cli.Approval{}
	f.Bool(&opts.approval.Given, "auto-approve", "do not ask on a terminal whether to deploy images that have moved")
	f.Alias("yes", "auto-approve")
	return opts
}

// movedImagesError is the result of a job that has ended to let its user confirm these moves of tags.
type movedImagesError struct {
	error
	moves []string
}

// submitAsking is like submit, but asks about images that have moved. No job waits for the answer, so a user who has
// walked away holds up nobody.
func (opts *jobFlags) submitAsking(
	ctx context.Context, env *cli.Env, cc cli.Conn, sel *cli.Selection, spec *jobpb.Spec,
) error {
	mayAsk := opts.approval != nil && !opts.approval.Given && !opts.detach && !opts.conn.JSON
	spec.AskImages = mayAsk && env.Terminal.Is(env.Stdin) && env.Terminal.Is(env.Stdout) && env.Getenv("CI") == ""
	for {
		err := opts.submit(ctx, env, cc, sel, spec)
		var moved *movedImagesError
		if !errors.As(err, &moved) {
			return err
		}
		if err := opts.approval.Confirm(env, "Nothing was changed yet. Deploy the images that have moved?"); err != nil {
			return err
		}
		spec.AcceptedImages = moved.moves
		opts.project = nil // A job changes the project that it is given.
	}
}
