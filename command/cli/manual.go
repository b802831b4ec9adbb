package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"waypoint/command/output"
	"waypoint/version"
)

// WriteManual writes the help of all commands to a directory as man pages: waypoint.1, waypoint-config-set.1 and so on.
func (t Table) WriteManual(dir string) error {
	pages := map[string]string{"waypoint": t.overviewPage()}
	for _, e := range t {
		pages[pageName(e.Name)] = t.page(e.Name, e.Topic, e.New())
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("write the man pages: %w", err)
	}
	for name, text := range pages {
		if err := os.WriteFile(filepath.Join(dir, name+".1"), []byte(text), 0o644); err != nil {
			return fmt.Errorf("write the man pages: %w", err)
		}
	}
	return nil
}

func pageName(command string) string { return "waypoint-" + strings.ReplaceAll(command, " ", "-") }

// manPage is a page in the language of man(7).
type manPage struct{ strings.Builder }

// newManPage begins a page. The page has no date, so that builds of packages are reproducible.
func newManPage(name, synopsis, usage string) *manPage {
	p := &manPage{}
	fmt.Fprintf(p, ".TH %s 1 \"\" \"Waypoint %s\" \"Waypoint Manual\"\n.nh\n.ad l\n",
		strings.ToUpper(name), version.Release)
	fmt.Fprintf(p, ".SH NAME\n%s \\- %s\n.SH SYNOPSIS\n%s\n", name, roff(synopsis), roff(usage))
	return p
}

// roff escapes a line, so that roff reads no part of it as a request or an escape, and prints hyphens and quotes as
// they are typed.
func roff(line string) string {
	line = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "~", `\(ti`, "^", `\(ha`).Replace(line)
	if strings.HasPrefix(line, ".") {
		line = `\&` + line
	}
	return line
}

func (p *manPage) section(title string) { fmt.Fprintf(p, ".SH %s\n", strings.ToUpper(title)) }

// text adds running text, which man wraps to the width of the terminal. It keeps the lines of the source short.
func (p *manPage) text(text string) {
	for line := range strings.Lines(output.Paragraph(strings.TrimSpace(text), "", helpWidth)) {
		p.WriteString(roff(line))
	}
}

// literal adds lines that man prints as they are.
func (p *manPage) literal(text string) {
	p.WriteString(".nf\n")
	for line := range strings.Lines(text + "\n") {
		p.WriteString(roff(line))
	}
	p.WriteString(".fi\n")
}

func (p *manPage) item(term, text string) {
	fmt.Fprintf(p, ".TP\n\\fB%s\\fR\n", roff(term))
	p.text(text)
}

// page returns the man page of a command.
func (t Table) page(name, topic string, c *Command) string {
	p := newManPage(pageName(name), c.Synopsis, strings.TrimPrefix(c.usage(name), "Usage: "))
	p.section("Description")
	p.text(c.Synopsis + ".")
	for paragraph := range strings.SplitSeq(strings.TrimSpace(c.Help), "\n\n") {
		switch {
		case strings.HasPrefix(paragraph, " "): // output.Paragraph keeps the lines of such a paragraph too.
			p.WriteString(".PP\n")
			p.literal(paragraph)
		case paragraph != "":
			p.WriteString(".PP\n")
			p.text(paragraph)
		}
	}
	for _, group := range c.Flags.describe() {
		p.section(group.title)
		for _, fl := range group.flags {
			p.item(fl.names, fl.usage)
		}
	}
	if members := t.Subcommands(name); len(members) > 0 {
		p.section("Commands")
		for _, e := range t {
			member, inGroup := strings.CutPrefix(e.Name, name+" ")
			if inGroup && slices.Contains(members, member) {
				p.item(pageName(e.Name)+"(1)", e.New().Synopsis)
			}
		}
	}
	p.section("Examples")
	p.literal(strings.ReplaceAll(strings.TrimSpace(c.Examples), "\t", ""))
	p.section("See also")
	p.WriteString(".BR waypoint (1)\n")
	if topic != "" {
		p.item("waypoint help "+topic, "The guide to this command")
	}
	return p.String()
}

// overviewPage returns the man page of the program.
func (t Table) overviewPage() string {
	p := newManPage("waypoint", "Build, deploy and release applications", overviewUsage)
	p.section("Description")
	p.text(overviewSummary)
	heading := ""
	for _, e := range t {
		if e.Heading == "" {
			continue
		}
		if e.Heading != heading {
			p.section(e.Heading)
			heading = e.Heading
		}
		p.item(pageName(e.Name)+"(1)", e.New().Synopsis)
	}
	p.section("Environment")
	p.text(EnvironmentHelp)
	p.section("Exit status")
	p.text(fmt.Sprintf("%d for success, %d for failure and %d for wrong usage. "+
		"Servers and runners exit with 78 if their settings are invalid.", ExitSuccess, ExitFailure, ExitUsage))
	p.section("See also")
	p.WriteString(".BR waypoint-entrypoint (1)\n")
	p.item("waypoint help topics", "The topics of the manual")
	return p.String()
}
