package machines_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"waypoint/test/harness"
	"waypoint/test/must"
)

const troubleshootingPage = "operations/troubleshooting.md"

func troubleshootingCommands(t *testing.T) map[string][]*harness.Typed {
	t.Helper()
	page, err := harness.ReadGuide(troubleshootingPage)
	must.NoError(t, err)
	commands, err := page.Commands()
	must.NoError(t, err)
	sections := map[string][]*harness.Typed{}
	for _, command := range commands {
		sections[command.Heading] = append(sections[command.Heading], command)
	}
	return sections
}

// TestEveryTroubleshootingCommandHasATest is the cheap guard of the long tests, which run all commands of the sections
// that they follow.
func TestEveryTroubleshootingCommandHasATest(t *testing.T) {
	const tests = "troubleshooting_faults_test.go"
	source, err := os.ReadFile(tests)
	must.NoError(t, err)
	sections := troubleshootingCommands(t)
	for _, call := range regexp.MustCompile(`\.follow\(t, "(.*?)"`).FindAllSubmatch(source, -1) {
		if heading := string(call[1]); len(sections[heading]) == 0 {
			t.Errorf("%s follows the section %q, which has no commands in %s", tests, heading, troubleshootingPage)
		}
	}
	for heading := range sections {
		if !strings.Contains(string(source), fmt.Sprintf(".follow(t, %q", heading)) {
			t.Errorf("no test in %s follows the section %q of %s", tests, heading, troubleshootingPage)
		}
	}
}
