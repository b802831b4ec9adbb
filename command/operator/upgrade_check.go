package operator

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/posener/complete"

	"waypoint/api/clusterpb"
	"waypoint/client/prepare"
	"waypoint/command/cli"
	"waypoint/command/output"
	"waypoint/protocol/upgrade"
)

// exitUnclear is the exit code of a check that cannot tell whether all is well.
const exitUnclear = 3

// reportWidth is the width, in columns, of the reports that checks print.
const reportWidth = 100

const targetUsage = "`waypoint` binary to upgrade to, or a file with the output of its \"version -client -json\"; " +
	"default: this program"

// UpgradeCheckCommand returns the command "operator upgrade check".
func UpgradeCheckCommand() *cli.Command {
	f := cli.NewFlags()
	var target string
	f.String(&target, "target", "", complete.PredictFiles("*"), targetUsage)
	conn := cli.CallFlags(f)
	return &cli.Command{
		Synopsis: "Check whether the servers can be upgraded",
		Help: `It compares the protocol versions of the target with those of all servers, runners, entrypoints
and command lines, and checks that the servers can be upgraded one at a time, which skips no release. A single
server can skip releases, and so can servers that are all stopped. What has to be upgraded before the servers is
marked with "!" and comes first. What has the verdict "upgrade after" keeps working, and should be upgraded
after the servers. Command lines are those that have called in the last day, or since a server was started.

While a release is on probation, the command says until when, and the target may be the release before it.

Exit code 0: the servers can be upgraded. 1: something has to be upgraded before. 3: it cannot tell, for example
because a server does not respond.`,
		Examples: `waypoint operator upgrade check -target=./waypoint-new
			waypoint operator upgrade check -target=version.json -json`,
		Flags: f,
		Run: func(ctx context.Context, env *cli.Env, _ []string) error {
			a, reply, err := assess(ctx, env, conn, target)
			if err != nil {
				return asUnclear(err)
			}
			if conn.JSON {
				err = output.Value(env.Stdout, a)
			} else {
				err = showAssessment(env.Stdout, env, a, reply)
			}
			if err != nil || a.Result == upgrade.Safe {
				return err
			}
			return cli.ExitCode(exitCodeOf(a.Result))
		},
	}
}

// assess asks the cluster for its components, and judges an upgrade to the build that -target names.
func assess(
	ctx context.Context, env *cli.Env, conn *cli.Connection, target string,
) (a *upgrade.Assessment, reply *clusterpb.ComponentsResponse, err error) {
	build, err := readTarget(ctx, env, target)
	if err != nil {
		return nil, nil, err
	}
	err = conn.Run(ctx, env, func(ctx context.Context, cc cli.Conn) error {
		reply, err = clusterpb.NewClusterClient(cc).Components(ctx, &clusterpb.ComponentsRequest{})
		if err == nil {
			a = prepare.AssessUpgrade(ctx, cc, build, reply)
		}
		return err
	})
	if err != nil {
		return nil, nil, fmt.Errorf("list what the servers talk to: %w", err)
	}
	return a, reply, nil
}

// asUnclear marks the error of a check that could not be made. ExitFailure would say that the check has found a
// problem.
func asUnclear(err error) error { return cli.WithExitCode(err, exitUnclear) }

// exitCodeOf returns the exit code for the result of an assessment.
func exitCodeOf(r upgrade.Result) int {
	switch r {
	case upgrade.Safe:
		return cli.ExitSuccess
	case upgrade.Unsafe:
		return cli.ExitFailure
	}
	return exitUnclear
}

// showAssessment prints the answer, what is not known, the table, and the rule for servers.
func showAssessment(w io.Writer, env *cli.Env, a *upgrade.Assessment, reply *clusterpb.ComponentsResponse) error {
	style := env.Style(w)
	paint := map[upgrade.Result]func(string) string{
		upgrade.Safe:    style.Good,
		upgrade.Unsafe:  style.Bad,
		upgrade.Unclear: style.Warn,
	}
	answer := reportParagraph(output.Escape(a.Answer))
	text := paint[a.Result](strings.TrimSuffix(answer, "\n")) + "\n"
	if a.Result == upgrade.Unsafe && len(a.Missing) > 0 {
		text += reportParagraph("Besides, " + output.Escape(strings.Join(a.Missing, "; ")) + ".")
	}
	if a.Probation != nil {
		text += reportParagraph(output.Escape(a.Probation.String()))
	}
	if _, err := fmt.Fprintf(w, "%s\n", text); err != nil {
		return err
	}
	if err := componentTable(a).Write(w); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "\n%s%s", reportParagraph(a.Rule), reportParagraph(seenSince(env.Now(), reply)))
	return err
}

// reportParagraph breaks a text into lines of reportWidth columns.
func reportParagraph(text string) string { return output.Paragraph(text, "", reportWidth) }

// componentTable lists the components of an assessment. It cuts long names, so that it fits into reportWidth columns.
func componentTable(a *upgrade.Assessment) *output.Table {
	const maxName, maxRelease = 26, 12
	table := output.NewTable(" ", "COMPONENT", "NAME", "COUNT", "RELEASE", "SPEAKS", "VERDICT")
	for _, c := range a.Components {
		mark, verdict := c.Verdict()
		speaks := fmt.Sprintf("%s %d-%d", c.Protocol, c.Min, c.Current)
		if c.Current == 0 {
			speaks = ""
		}
		name := cutMiddle(c.Name, maxName)
		release := cutMiddle(c.Release, maxRelease)
		table.Row(mark, string(c.Kind), name, fmt.Sprint(c.Count), release, speaks, verdict)
	}
	return table
}

// cutMiddle shortens a text to limit characters by replacing its middle with an ellipsis.
func cutMiddle(text string, limit int) string {
	runes := []rune(text)
	if len(runes) <= limit {
		return text
	}
	tail := (limit - 1) / 2
	return string(runes[:limit-1-tail]) + "…" + string(runes[len(runes)-tail:])
}

// seenSince says for how long each server has recorded the command lines that call it.
func seenSince(now time.Time, reply *clusterpb.ComponentsResponse) string {
	names := map[string]string{}
	for _, m := range reply.GetMembers() {
		names[m.GetNode().GetId()] = m.GetNode().GetName()
	}
	var parts []string
	for _, r := range reply.GetCallRecords() {
		if r.GetError() == "" {
			parts = append(parts, fmt.Sprintf("%s %s", names[r.GetNodeId()], output.Ago(now, r.GetSince())))
		}
	}
	if len(parts) == 0 {
		return ""
	}
	return "Command lines are recorded since: " + strings.Join(parts, ", ") + "."
}
