package command

import (
	"slices"
	"strings"
	"testing"

	"waypoint/command/cli"
)

func TestAliasesLeadToTheirCommands(t *testing.T) {
	w := newTestEnv(t)
	for alias, name := range map[string]string{
		"config rm":                   "config delete",
		"config remove":               "config delete",
		"notify delete":               "notify remove",
		"machine rm":                  "machine remove",
		"operator certificate remove": "operator certificate delete",
		"build ls":                    "build list",
		"machine ls":                  "machine list",
		"machine status":              "machine list",
		"database list":               "database status",
	} {
		w.Fails(cli.ExitUsage, "Usage: waypoint "+name, append(strings.Fields(alias), "-no-such-flag")...)
		if help, _ := w.Succeeds(append(strings.Fields(name), "-h")...); !strings.Contains(help, alias) {
			t.Errorf("the help of %q does not name %q:\n%s", name, alias, help)
		}
	}
	for _, group := range []string{"project", "workspace", "database", "preview"} {
		w.Fails(cli.ExitUsage, "unknown command", group, "rm")
	}
}

func TestNoAliasTakesThePlaceOfACommandOrAnArgument(t *testing.T) {
	table := commands()
	for _, parent := range table {
		taken := table.Subcommands(parent.Name)
		for _, e := range table {
			word, isBelow := strings.CutPrefix(e.Name, parent.Name+" ")
			if !isBelow || strings.Contains(word, " ") {
				continue
			}
			for _, alias := range e.Aliases {
				args := parent.New().Args
				if slices.Contains(taken, alias) || (args != "" && args != cli.GroupArgs) {
					t.Errorf(`"%s %s" already means something else than %q`, parent.Name, alias, e.Name)
				}
				taken = append(taken, alias)
			}
		}
	}
}

func TestAHiddenCommandWorksButIsNotOffered(t *testing.T) {
	w := newTestEnv(t)
	w.Fails(cli.ExitUsage, "Usage: waypoint machine probe", "machine", "probe", "-no-such-flag")
	for _, line := range []string{"machine", "machine -h", "machine prob"} {
		if _, stdout, stderr := w.Run(strings.Fields(line)...); strings.Contains(stdout+stderr, "probe") {
			t.Errorf("waypoint %s offers the hidden command:\n%s%s", line, stdout, stderr)
		}
	}
	if got := completes(w, "waypoint machine pr"); got != "" {
		t.Errorf("completion offers %q", got)
	}
}

func TestEachQuestionTakesBothFlags(t *testing.T) {
	for _, e := range commands() {
		flags := e.New().Flags.FlagSet
		if (flags.Lookup("yes") == nil) != (flags.Lookup("auto-approve") == nil) {
			t.Errorf("%q takes only one of -yes and -auto-approve: use cli.ApprovalFlag", e.Name)
		}
	}
}
