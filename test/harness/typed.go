package harness

import (
	"fmt"
	"regexp"
	"strings"
)

// Typed is a command that a guide shows with its output.
type Typed struct {
	Heading string // the nearest one above the command
	Machine string // the name in the prompt; empty for the reader's own computer
	Line    string
	Output  string
}

var (
	pageHeading = regexp.MustCompile(`^#+ (.*)`)
	pagePrompt  = regexp.MustCompile(`^(n\d)?\$ (.*)`)
	listItem    = regexp.MustCompile(`^(\d+\.|-) `)
)

// Commands returns the guide's commands in their order. Every code block must be fenced and begin with a prompt, so
// that no block escapes the tests.
func (g Guide) Commands() ([]*Typed, error) {
	var commands []*Typed
	var heading string
	var inBlock bool
	var command *Typed
	textIndent := 0 // of the current paragraph or list item
	for line := range strings.Lines(string(g)) {
		text := strings.TrimSpace(line)
		indent := len(line) - len(strings.TrimLeft(line, " "))
		prompt := pagePrompt.FindStringSubmatch(text)
		switch {
		case strings.HasPrefix(text, "```"):
			inBlock = !inBlock
			command = nil
		case inBlock && prompt != nil:
			command = &Typed{Heading: heading, Machine: prompt[1], Line: prompt[2]}
			commands = append(commands, command)
		case inBlock && command != nil:
			command.Output += text + "\n"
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
	return commands, nil
}
