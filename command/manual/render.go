package manual

import (
	"fmt"
	"path"
	"regexp"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"waypoint/command/output"
)

// width is the length at which running text is wrapped. Code keeps its lines, so that it can be copied.
const width = 80

var (
	link = regexp.MustCompile(`!?\[([^\]]*)\]\(([^)\s]+)\)`)
	// markup also matches code spans, so that nothing inside them is taken for a link or for emphasis.
	markup   = regexp.MustCompile("`[^`]*`|\\*\\*|" + link.String())
	heading  = regexp.MustCompile(`^(#+) (.*)`)
	listItem = regexp.MustCompile(`^ *(?:[-*]|\d{1,2}\.) `)
	cell     = regexp.MustCompile(`((?:\\.|[^|\\])*)\|`)
	// paragraphEnd matches a line that does not continue a paragraph or an item of a list.
	paragraphEnd = regexp.MustCompile("^ *(?:$|```|\\||#+ |<!--)|" + listItem.String())
)

// Section is a heading and the plain text up to the next heading.
type Section struct {
	Command string // the command line that shows the section
	Heading string
	Text    string
}

// Text returns a topic as plain text.
func (m *Manual) Text(topic Topic) string {
	var parts []string
	for i, s := range m.Sections(topic) {
		rule := "-"
		if i == 0 {
			rule = "="
		}
		parts = append(parts, s.Heading+"\n"+strings.Repeat(rule, utf8.RuneCountInString(s.Heading)))
		if text := strings.Trim(s.Text, "\n"); text != "" {
			parts = append(parts, text)
		}
	}
	return strings.Join(parts, "\n\n") + "\n"
}

// Sections renders a topic from its title on.
func (m *Manual) Sections(topic Topic) (sections []Section) {
	lines := strings.Split(topic.markdown, "\n")
	for len(lines) > 0 {
		if match := heading.FindStringSubmatch(lines[0]); match != nil {
			sections = append(sections, Section{Command: m.Command(topic), Heading: m.inline(topic, match[2])})
			lines = lines[1:]
			continue
		}
		text, used := m.block(topic, lines)
		lines = lines[used:]
		if len(sections) > 0 {
			sections[len(sections)-1].Text += text
		}
	}
	return sections
}

// block renders the code, table or paragraph with which lines begin, and returns how many lines it has used.
func (m *Manual) block(topic Topic, lines []string) (text string, used int) {
	first := strings.TrimLeft(lines[0], " ")
	switch {
	case first == "":
		return "\n", 1
	case strings.HasPrefix(first, "<!--"):
		return "", 1
	case strings.HasPrefix(first, "```"):
		end := blockEnd(lines, func(line string) bool { return line == "```" })
		return indent(lines[1:end]), min(end+1, len(lines))
	case strings.HasPrefix(first, "|"):
		end := blockEnd(lines, func(line string) bool { return !strings.HasPrefix(line, "|") })
		return m.table(topic, lines[:end]), end
	case strings.HasPrefix(lines[0], "    ") && !listItem.MatchString(first):
		return lines[0] + "\n", 1
	}
	end := blockEnd(lines, paragraphEnd.MatchString)
	prefix := listItem.FindString(lines[0])
	if prefix == "" {
		prefix = strings.TrimSuffix(lines[0], first)
	}
	paragraph := strings.TrimPrefix(strings.Join(lines[:end], " "), prefix)
	return wrap(prefix, m.inline(topic, paragraph)), end
}

// blockEnd returns the index of the next line that ends the block, or the number of lines.
func blockEnd(lines []string, ends func(line string) bool) int {
	end := 1
	for end < len(lines) && !ends(strings.TrimSpace(lines[end])) {
		end++
	}
	return end
}

func indent(lines []string) string {
	var b strings.Builder
	for _, line := range lines {
		b.WriteString(strings.TrimRight("    "+line, " ") + "\n")
	}
	return b.String()
}

// wrap begins the first line with the prefix, and indents the other lines by its length.
func wrap(prefix, text string) string {
	margin := strings.Repeat(" ", len(prefix))
	return prefix + strings.TrimPrefix(output.Paragraph(strings.TrimSpace(text), margin, width), margin)
}

// inline removes emphasis, and replaces the target of each link by the way to reach it from a terminal.
func (m *Manual) inline(from Topic, text string) string {
	return markup.ReplaceAllStringFunc(text, func(found string) string {
		switch found[0] {
		case '`':
			return found
		case '*', '!':
			return ""
		}
		match := link.FindStringSubmatch(found)
		label := match[1]
		target := match[2]
		file, _, _ := strings.Cut(target, "#")
		topic, isTopic := m.Find(file)
		switch {
		case file == "":
			return label
		case strings.Contains(file, ":"):
			return fmt.Sprintf("%s (%s)", label, target)
		case isTopic && path.Ext(file) == ".md":
			return fmt.Sprintf("%s (%s)", label, m.Command(topic))
		}
		return fmt.Sprintf("%s (%s in the source)", label, path.Join("docs", from.Folder, file))
	})
}

// table aligns the columns of a table if they fit, and otherwise lists its rows.
func (m *Manual) table(topic Topic, lines []string) string {
	var rows [][]string
	var aligned strings.Builder
	columns := tabwriter.NewWriter(&aligned, 0, 0, 2, ' ', 0)
	for i, line := range lines {
		if i == 1 { // This is the rule below the header.
			continue
		}
		var row []string
		for _, match := range cell.FindAllStringSubmatch(strings.TrimSpace(line)[1:], -1) {
			text := strings.ReplaceAll(strings.TrimSpace(match[1]), `\|`, "|")
			row = append(row, m.inline(topic, text))
		}
		rows = append(rows, row)
		fmt.Fprintln(columns, "  "+strings.Join(row, "\t"))
	}
	_ = columns.Flush() // A strings.Builder does not fail.
	for line := range strings.Lines(aligned.String()) {
		if utf8.RuneCountInString(line) > width {
			return listRows(rows[0], rows[1:])
		}
	}
	return aligned.String()
}

// listRows makes an item of the first cell of each row. The other cells follow with the names of their columns.
func listRows(header []string, rows [][]string) string {
	var b strings.Builder
	for _, row := range rows {
		for i, text := range row {
			switch {
			case i == 0:
				b.WriteString(wrap("- ", text))
			case text == "":
			case i < len(header) && header[i] != "":
				b.WriteString(wrap("    ", header[i]+": "+text))
			default:
				b.WriteString(wrap("    ", text))
			}
		}
	}
	return b.String()
}
