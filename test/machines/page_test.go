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

// pageCommand is a command that a page shows with its output.
type pageCommand struct {
	machine string // the name in the prompt; empty for the reader's own computer
	line    string
	output  string
}

var (
	pageHeading = regexp.MustCompile(`^#+ (.*)`)
	pagePrompt  = regexp.MustCompile(`^(n\d)?\$ (.*)`)
	listItem    = regexp.MustCompile(`^(\d+\.|-) `)
)

// readCommands returns the commands of a page by the heading above them. Every code block must be fenced and begin with
// a prompt, so that no block escapes the tests.
func readCommands(page string) (map[string][]*pageCommand, error) {
	sections := map[string][]*pageCommand{}
	var heading string
	var inBlock bool
	var command *pageCommand
	textIndent := 0 // of the current paragraph or list item
	for line := range strings.Lines(page) {
		text := strings.TrimSpace(line)
		indent := len(line) - len(strings.TrimLeft(line, " "))
		prompt := pagePrompt.FindStringSubmatch(text)
		switch {
		case strings.HasPrefix(text, "```"):
			inBlock = !inBlock
			command = nil
		case inBlock && prompt != nil:
			command = &pageCommand{machine: prompt[1], line: prompt[2]}
			sections[heading] = append(sections[heading], command)
		case inBlock && command != nil:
			command.output += text + "\n"
		case inBlock:
			return nil, fmt.Errorf("a code block begins without a prompt: %s", text)
		case indent >= textIndent+4:
			return nil, fmt.Errorf("a code block is not fenced: %s", text)
		case pageHeading.MatchString(line):
			heading = pageHeading.FindStringSubmatch(line)[1]
		case text != "" && indent == 0:
			textIndent = len(listItem.FindString(text))
		}
	}
	return sections, nil
}

func troubleshootingCommands(t *testing.T) map[string][]*pageCommand {
	t.Helper()
	page, err := harness.ReadGuide(troubleshootingPage)
	must.NoError(t, err)
	sections, err := readCommands(string(page))
	must.NoError(t, err)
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

func TestCodeBlocksWithoutACommandAreRefused(t *testing.T) {
	for _, page := range []string{
		"```\nwaypoint status\n```\n",
		"Run this:\n\n    waypoint status\n",
		"1. Run this:\n\n       waypoint status\n",
	} {
		if _, err := readCommands(page); err == nil {
			t.Errorf("this page was accepted:\n%s", page)
		}
	}
}
