package cli

import (
	"fmt"
	"strings"

	"waypoint/command/output"
)

const (
	helpWidth    = 80
	minNameWidth = 12 // of the column of names in the overview
)

const (
	overviewUsage       = "waypoint COMMAND [flags] [arguments]"
	overviewSummary     = "Waypoint builds, deploys and releases applications, and stays connected to them."
	overviewEnvironment = `WAYPOINT_SERVER_ADDR, WAYPOINT_SERVER_CA, WAYPOINT_SERVER_TOKEN and
WAYPOINT_CONTEXT set the defaults of -addr, -ca, -token and -context.`
)

// HelpText returns the output of "waypoint COMMAND -h".
func (c *Command) HelpText(name string, aliases ...string) string {
	var b strings.Builder
	b.WriteString(c.usage(name) + "\n\n")
	b.WriteString(output.Paragraph(c.Synopsis+".", "  ", helpWidth))
	for _, paragraph := range strings.Split(strings.TrimSpace(c.Help), "\n\n") {
		if paragraph != "" {
			b.WriteString("\n" + output.Paragraph(paragraph, "  ", helpWidth))
		}
	}
	if len(aliases) > 0 {
		b.WriteString("\nAliases: " + strings.Join(aliases, ", ") + "\n")
	}
	if c.Examples != "" {
		b.WriteString("\nExamples:\n")
		for _, line := range strings.Split(strings.TrimSpace(c.Examples), "\n") {
			b.WriteString("  " + strings.TrimSpace(line) + "\n")
		}
	}
	for _, group := range c.Flags.describe() {
		fmt.Fprintf(&b, "\n%s:\n", group.title)
		for _, fl := range group.flags {
			fmt.Fprintf(&b, "  %s\n%s", fl.names, output.Paragraph(fl.usage, "      ", helpWidth))
		}
	}
	return strings.TrimRight(b.String(), "\n")
}

// overview returns the output of "waypoint" alone: the commands under their headings.
func (t Table) overview() string {
	var b strings.Builder
	b.WriteString("Usage: " + overviewUsage + "\n\n" + overviewSummary + "\n")
	widths := map[string]int{} // of the names under each heading
	for _, e := range t {
		widths[e.Heading] = max(widths[e.Heading], len(e.Name), minNameWidth)
	}
	heading := ""
	for _, e := range t {
		if e.Heading == "" {
			continue
		}
		if e.Heading != heading {
			fmt.Fprintf(&b, "\n%s\n", e.Heading)
			heading = e.Heading
		}
		fmt.Fprintf(&b, "  %-*s  %s\n", widths[heading], e.Name, e.New().Synopsis)
	}
	b.WriteString(`
Help for a command: waypoint help COMMAND
Environment: ` + overviewEnvironment + `
Shell completion: waypoint -autocomplete-install
`)
	return b.String()
}

func (c *Command) usage(name string) string {
	parts := []string{"Usage: waypoint", name}
	if c.Flags.hasFlags() {
		parts = append(parts, "[flags]")
	}
	if c.Args != "" {
		parts = append(parts, c.Args)
	}
	return strings.Join(parts, " ")
}
