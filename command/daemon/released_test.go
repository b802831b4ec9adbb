package daemon

import (
	"flag"
	"fmt"
	"testing"

	releases "waypoint/test/released"
)

// So do the configuration files and the environment variables of servers and runners.
func TestReleasedSettingsAreKept(t *testing.T) {
	var today []string
	for agent, s := range map[string]*settings{"server": newServerSettings().settings, "runner": newRunnerSettings().settings} {
		s.each(func(fl *flag.Flag) {
			today = append(today, fmt.Sprintf("%s: %s %s %T", agent, argumentName(fl.Name), s.variableName(fl.Name), fl.Value.(flag.Getter).Get()))
		})
	}
	releases.Hold(t, "../..", "settings.txt", today)
}
