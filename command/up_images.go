package command

import (
	"context"
	"errors"
	"time"

	"github.com/posener/complete"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/jobpb"
	"waypoint/command/cli"
)

const imagesHelp = `If an image's tag now points to another build, the command tells you. On a terminal, it asks
before it deploys that build, unless the app has a pull_policy. It refuses to start another major version of a known
database on existing files. It also warns and asks before it replaces a container that has data outside its volumes,
and before it removes a login, a password or a list of allowed networks from an app.`

// checkFlags adds the flags about the checks of a new version. It returns a function that adds their values to a job.
func checkFlags(f *cli.Flags) func(*jobpb.Spec) error {
	var maxStart time.Duration
	var skipChecks bool
	f.Duration(&maxStart, "max-start", 0,
		"wait at most this `duration` for a new version that is still starting or migrating; default: the "+
			"app's max_start, or 6h")
	f.Bool(&skipChecks, "skip-checks",
		"accept a new version even if its image has moved a VOLUME, its HEALTHCHECK fails, or paths return a "+
			"worse status")
	return func(spec *jobpb.Spec) error {
		spec.SkipChecks = skipChecks
		if !f.IsSet("max-start") {
			return nil
		}
		if maxStart < time.Second {
			return cli.Usagef("-max-start must be at least 1s")
		}
		spec.MaxStart = durationpb.New(maxStart)
		return nil
	}
}

func allowMajorFlag(f *cli.Flags, p *[]string) {
	f.List(p, "allow-major", complete.PredictAnything,
		"let this `app` start another major version of its database on the existing files; may be repeated")
}

// withImageQuestion makes a command ask before it deploys a tag that has moved. It returns its receiver.
func (opts *jobFlags) withImageQuestion(f *cli.Flags) *jobFlags {
	opts.approval = &cli.Approval{}
	f.Bool(&opts.approval.Given, "auto-approve",
		"do not ask about tags that point to another build, removed access restrictions, or data outside volumes")
	f.Alias("yes", "auto-approve")
	return opts
}

// movedImagesError is the result of a job that has ended to let its user confirm these moves of tags.
type movedImagesError struct {
	error
	moves []string
}

// ephemeralDataError is the result of a job that has ended to let its user confirm the loss of data outside of volumes.
type ephemeralDataError struct{ error }

// droppedGuardsError is the result of a job that has ended to let its user confirm that apps lose guards.
type droppedGuardsError struct{ error }

// submitAsking is like submit, but asks about removed guards, data outside of volumes, and moved images. No job waits
// for the answer, so a user who has walked away holds up nobody.
func (opts *jobFlags) submitAsking(
	ctx context.Context, env *cli.Env, cc cli.Conn, sel *cli.Selection, spec *jobpb.Spec,
) error {
	mayAsk := opts.approval != nil && !opts.approval.Given && !opts.detach && !opts.conn.JSON
	spec.AskImages = mayAsk && env.Terminal.Is(env.Stdin) && env.Terminal.Is(env.Stdout) && env.Getenv("CI") == ""
	spec.AskData = spec.GetAskImages()
	spec.AskGuards = spec.GetAskImages()
	for {
		var question string
		err := opts.submit(ctx, env, cc, sel, spec)
		if moved, hasMoved := errors.AsType[*movedImagesError](err); hasMoved {
			question = "Deploy the images that have moved?"
			spec.AcceptedImages = moved.moves
		} else if _, losesData := errors.AsType[*ephemeralDataError](err); losesData {
			question = "Deploy, and lose the files that are outside of volumes?"
			spec.AskData = false
		} else if _, losesGuards := errors.AsType[*droppedGuardsError](err); losesGuards {
			question = "Deploy, and let in the visitors whom that guard keeps out?"
			spec.AskGuards = false
		} else {
			return err
		}
		if err := opts.approval.Confirm(env, "Nothing was changed yet. "+question); err != nil {
			return err
		}
		opts.project = nil // A job changes the project that it is given.
	}
}
