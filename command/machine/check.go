package machine

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/posener/complete"

	"waypoint/api/machinepb"
	"waypoint/command/cli"
	"waypoint/command/operator"
	"waypoint/command/output"
)

// exitNotChecked is the exit code if the check could not be made. cli.ExitFailure would say that it has found something.
const exitNotChecked = 3

// checkOptions holds the flags of "machine check".
type checkOptions struct {
	conn     *cli.Connection
	resolver string
	drill    bool
	trial    bool
	hold     time.Duration
	approval *cli.Approval
}

// CheckCommand returns the command "machine check".
func CheckCommand() *cli.Command {
	f := cli.NewFlags()
	o := &checkOptions{}
	f.String(&o.resolver, "resolver", "", complete.PredictAnything,
		"IP `address` of the DNS resolver to query, with a port unless it is 53; default: those in /etc/resolv.conf")
	f.Bool(&o.trial, "trial",
		"test that each machine can build, run a container, replicate a write and reach the others")
	f.Bool(&o.drill, "drill", "drain and resume each machine, while sending requests to the URLs of all apps")
	f.Duration(&o.hold, "hold", 5*time.Second, "with -drill: the `duration` for which each machine stays drained")
	o.approval = cli.ApprovalFlag(f)
	o.conn = cli.ReadFlags(f)
	return &cli.Command{
		Synopsis: "Show what stops, and what is lost, if a machine fails",
		Help: `For each machine, the check shows what would happen if it failed now: what recovers automatically after
a pause, what stops until the machine returns, what is lost if it never returns, and how to prevent that. Pauses and
notes do not make the check fail. The check changes nothing. It queries DNS from this computer to see where visitors
are sent. With five servers, it also says whether any two machines can fail, and otherwise which pair stops what.

-drill tests this in practice. It drains and resumes one machine at a time, while it requests every URL as a visitor
would. It reports the failed requests and the longest pause. It skips a machine if draining it would interrupt
something. Ctrl-C resumes the drained machine. The drill needs an admin token.

-trial repeats the test at the end of "waypoint machine init". Each machine must respond on its ports, replicate a
write, build an image, and run a container that reaches the other machines with full-size packets. Apps are not
affected. The trial needs an admin token, but no ssh and no registry.

The exit code is 0 if any one machine can fail with nothing worse than pauses, or if the drill or trial passed. A
cluster of one machine passes if its backups go to a bucket. The exit code is 1 if the cluster does not pass, and 3 if
the check, drill or trial could not run.`,
		Examples: `waypoint machine check
			waypoint machine check -json
			waypoint machine check -trial
			waypoint machine check -drill`,
		Flags: f,
		Run:   o.run,
	}
}

func (o *checkOptions) run(ctx context.Context, env *cli.Env, _ []string) error {
	if o.trial && o.drill {
		return cli.Usagef("use either -trial or -drill")
	}
	if o.trial {
		return o.runTrial(ctx, env)
	}
	// If the system names no resolver, the check notes that DNS does not answer.
	resolvers, err := operator.Resolvers(o.resolver)
	if err != nil && o.resolver != "" {
		return err
	}
	if o.drill {
		return o.runDrill(ctx, env, resolvers)
	}
	var result *machinepb.CheckResponse
	err = o.conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) (err error) {
		result, err = machinepb.NewMachineServiceClient(cc).Check(ctx, &machinepb.CheckRequest{})
		if err != nil {
			return fmt.Errorf("check the machines: %w", err)
		}
		return addOutsideView(ctx, cc, resolvers, result)
	})
	if err != nil {
		return cli.WithExitCode(err, exitNotChecked)
	}
	if o.conn.JSON {
		err = output.Message(env.Stdout, result)
	} else {
		err = showCheck(env.Stdout, env.Style(env.Stdout), result)
	}
	if err == nil && !passes(result) {
		return cli.ExitCode(cli.ExitFailure)
	}
	return err
}

func showCheck(w io.Writer, style output.Style, result *machinepb.CheckResponse) error {
	var text strings.Builder
	for _, check := range result.GetMachines() {
		name := output.Escape(check.GetMachine())
		if result.GetOnlyMachine() {
			text.WriteString(describeOnlyMachine(check, result.GetBackedUp()))
			continue
		}
		pause := machinepb.LongestPause(check.GetFindings())
		switch {
		case slices.ContainsFunc(check.GetFindings(), isHarm):
			fmt.Fprintf(&text, "! If %s fails:\n", name)
		case pause > 0:
			fmt.Fprintf(&text, "+ If %s fails, everything is back after about %s:\n", name, pause)
		default:
			fmt.Fprintf(&text, "+ If %s fails, nothing stops.\n", name)
		}
		text.WriteString(formatFindings(check.GetFindings()))
	}
	for _, pair := range result.GetPairs() {
		fmt.Fprintf(&text, "! If %s fail together:\n", output.Escape(strings.Join(pair.GetMachines(), " and ")))
		text.WriteString(formatFindings(pair.GetFindings()))
	}
	if len(result.GetFindings()) > 0 {
		text.WriteString("\nAbout the whole cluster:\n" + formatFindings(result.GetFindings()))
	}
	paint := style.Bad
	if passes(result) {
		paint = style.Good
	}
	text.WriteString("\n" + paint(output.Escape(result.GetSummary())) + "\n")
	_, err := io.WriteString(w, text.String())
	return err
}

// describeOnlyMachine says once what the findings about a single machine say for each app.
func describeOnlyMachine(c *machinepb.Check, isBackedUp bool) string {
	if len(c.GetFindings()) == 0 {
		return "" // It is a computer with only a runner.
	}
	format := "! If %s fails, everything stops until it is back.\n"
	if isBackedUp {
		format = "+ If %s fails, everything stops until it is back. If it is lost, so is what has not reached the bucket.\n"
	}
	others := machinepb.DespiteMoreMachines(c.GetFindings())
	return fmt.Sprintf(format, output.Escape(c.GetMachine())) + formatFindings(others)
}

func passes(result *machinepb.CheckResponse) bool {
	return result.GetSurvives() || result.GetBackedUp()
}

func isHarm(f *machinepb.Finding) bool { return f.IsOutage() || f.IsLoss() }

// formatFindings returns a paragraph for each finding. It leaves out a remedy that the next finding has too.
func formatFindings(findings []*machinepb.Finding) string {
	const indent = "           "
	var text strings.Builder
	for i, f := range findings {
		label := output.Enum(f.GetEffect(), "EFFECT_")
		sentence := output.Escape(f.GetText())
		if f.Pause() > 0 {
			label = "pause"
			sentence = fmt.Sprintf("about %s: %s", f.Pause(), sentence)
		}
		paragraph := output.Wrap(sentence, indent, reportWidth)
		fmt.Fprintf(&text, "    %-7s%s", label, strings.TrimPrefix(paragraph, indent))
		isLast := i == len(findings)-1
		if isLast || findings[i+1].GetRemedy() != f.GetRemedy() {
			text.WriteString(output.Wrap("Remedy: "+output.Escape(f.GetRemedy()), indent, reportWidth))
		}
	}
	return text.String()
}
