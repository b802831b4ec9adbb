package operator

import (
	"context"
	"fmt"
	"io"

	"github.com/posener/complete"

	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/errs"
	"waypoint/protocol/upgrade"
)

// UpgradePlanCommand returns the command "operator upgrade plan".
func UpgradePlanCommand() *cli.Command {
	f := cli.NewFlags()
	var target string
	f.String(&target, "target", "", complete.PredictFiles("*"), targetUsage)
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Print the steps to upgrade the servers",
		Help: `It lists the servers in the order in which to upgrade them, with the commands for each: first
those without a vote, then the followers, and the leader last. Run it again at any time: it leaves out servers
that are upgraded already. While a release is on probation, the target may be the release before it: the steps then
go back to that.

It refuses what "waypoint operator upgrade check" does not find safe, with the same exit codes.`,
		Examples: `waypoint operator upgrade plan -target=./waypoint-new
			waypoint operator upgrade plan -target=./waypoint-old`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			a, reply, err := assess(ctx, env, conn, target)
			if err != nil {
				return asUnclear(err)
			}
			if a.Result != upgrade.Safe {
				refusal := errs.New(errs.Conflict,
					"no plan for an upgrade to %s\n%sSee \"waypoint operator upgrade check\".",
					a.Release, reportParagraph(a.Answer))
				return cli.WithExitCode(refusal, exitCodeOf(a.Result))
			}
			plan := upgrade.NewPlan(a, reply)
			if conn.JSON {
				return output.Value(env.Stdout, plan)
			}
			return showPlan(output.Escaping(env.Stdout), a, plan)
		},
	}
}

func showPlan(w io.Writer, a *upgrade.Assessment, plan *upgrade.Plan) error {
	p := printer{w: w}
	p.print("%s", reportParagraph(a.Answer))
	if len(plan.Steps) > 0 && plan.Interrupts {
		const warning = "With fewer than three voters there is no quorum while one restarts: " +
			"writes and new jobs wait meanwhile."
		p.print("%s", reportParagraph(warning))
	}
	if len(plan.Before) > 0 {
		p.print("\nFirst:\n")
		p.printLines(plan.Before)
	}
	for i, step := range plan.Steps {
		p.print("\n%d. %s (%s, %s, release %s)\n", i+1, step.Name, step.Role, step.Addr, step.Release)
		p.printLines(step.Commands)
	}
	if a.Back {
		p.print("\nRunners and command lines may keep their release.\n")
	}
	if len(plan.Afterwards) > 0 {
		p.print("\nAfterwards, when it suits you, upgrade:\n")
		for _, c := range plan.Afterwards {
			p.print("  %s %s (release %s)\n", c.Kind, c.Name, c.Release)
		}
	}
	return p.err
}

// printer keeps the first error of several writes.
type printer struct {
	w   io.Writer
	err error
}

func (p *printer) print(format string, args ...any) {
	if p.err == nil {
		_, p.err = fmt.Fprintf(p.w, format, args...)
	}
}

func (p *printer) printLines(lines []upgrade.Line) {
	for _, line := range lines {
		switch {
		case line.Command == "":
			p.print("     # %s\n", line.Note)
		case line.Note == "":
			p.print("     %s\n", line.Command)
		default:
			p.print("     %s   # %s\n", line.Command, line.Note)
		}
	}
}
