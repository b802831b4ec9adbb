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

// troubleshootingCommands returns the commands of the troubleshooting page, and of the manual steps to which it
// refers, by their headings.
func troubleshootingCommands(t *testing.T) map[string][]*harness.Typed {
	t.Helper()
	page, err := harness.ReadGuide("operations/troubleshooting.md")
	must.NoError(t, err)
	byHand, err := harness.ReadGuide("operations/by-hand.md")
	must.NoError(t, err)
	_, manualSteps, found := strings.Cut(string(byHand), "\n## After losing machines\n")
	if !found {
		t.Fatal("by-hand.md has no section about lost machines")
	}
	commands, err := (page + harness.Guide(manualSteps)).Commands()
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
	tests := []string{"troubleshooting_faults_test.go", "../hosts/troubleshooting_test.go"}
	var source []byte
	for _, path := range tests {
		text, err := os.ReadFile(path)
		must.NoError(t, err)
		source = append(source, text...)
	}
	sections := troubleshootingCommands(t)
	for _, call := range regexp.MustCompile(`\.follow\(t, "(.*?)"`).FindAllSubmatch(source, -1) {
		if heading := string(call[1]); len(sections[heading]) == 0 {
			t.Errorf("a test in %s follows the section %q, which has no commands", tests, heading)
		}
	}
	for heading := range sections {
		if !strings.Contains(string(source), fmt.Sprintf(".follow(t, %q", heading)) {
			t.Errorf("no test in %s follows the section %q", tests, heading)
		}
	}
}
