package command

import (
	"flag"
	"fmt"
	"testing"

	releases "waypoint/test/released"
)

// Command lines that worked with a release work with every later one. A renamed command or flag keeps its old name,
// which the help need not show.
func TestReleasedCommandsAndFlagsAreKept(t *testing.T) {
	today := []string{"waypoint"}
	for _, e := range commands() {
		today = append(today, "waypoint "+e.name)
		e.build().Flags.set.VisitAll(func(fl *flag.Flag) { today = append(today, "waypoint "+e.name+" -"+fl.Name) })
	}
	releases.Hold(t, "..", "commands.txt", today)
}

// So do the configuration files and the environment variables of servers and runners.
func TestReleasedSettingsAreKept(t *testing.T) {
	var today []string
	for agent, s := range map[string]*settings{"server": newServerSettings().settings, "runner": newRunnerSettings().settings} {
		s.each(func(fl *flag.Flag) {
			today = append(today, fmt.Sprintf("%s: %s %s %T", agent, argumentName(fl.Name), s.variableName(fl.Name), fl.Value.(flag.Getter).Get()))
		})
	}
	releases.Hold(t, "..", "settings.txt", today)
}
