package compose

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/hashicorp/hcl/v2/hclwrite"
)

// maxLine is the length from which a list gets a line for each item.
const maxLine = 100

// writer writes a project file, and remembers where each line comes from.
type writer struct {
	lines   []string
	origins []Position
	at      Position // of the next line
}

func (w *writer) line(format string, args ...any) {
	for line := range strings.SplitSeq(fmt.Sprintf(format, args...), "\n") {
		w.lines, w.origins = append(w.lines, line), append(w.origins, w.at)
	}
}

func (w *writer) append(other *writer) {
	w.lines, w.origins = append(w.lines, other.lines...), append(w.origins, other.origins...)
}

// block writes a block, unless it is empty.
func (w *writer) block(header string, body func()) {
	before, at := len(w.lines), w.at
	if before == 0 || !strings.HasSuffix(w.lines[before-1], "{") {
		w.line("")
	}
	w.line("%s {", header)
	opened := len(w.lines)
	body()
	if w.at = at; len(w.lines) == opened {
		w.lines, w.origins = w.lines[:before], w.origins[:before]
		return
	}
	w.line("}")
}

// set writes an attribute, unless its expression is empty or an empty value.
func (w *writer) set(name, expression string) {
	if !slices.Contains([]string{"", "[]", "{}"}, expression) {
		w.line("%s = %s", name, expression)
	}
}

func (w *writer) text(name, value string) {
	if value != "" {
		w.set(name, quote(value))
	}
}

func (w *writer) flag(name string, value bool) {
	if value {
		w.set(name, "true")
	}
}

// format indents the lines, and keeps their numbers.
func (w *writer) format() []byte { return hclwrite.Format([]byte(strings.Join(w.lines, "\n") + "\n")) }

func list(items []string, expression func(string) string) string {
	all := make([]string, len(items))
	for i, item := range items {
		all[i] = expression(item)
	}
	if line := strings.Join(all, ", "); len(line) < maxLine {
		return "[" + line + "]"
	}
	return "[\n" + strings.Join(all, ",\n") + ",\n]"
}

var plainKey = regexp.MustCompile(`^[A-Za-z_]\w*$`)

// object returns a map of expressions.
func object(entries map[string]string) string {
	if len(entries) == 0 {
		return "{}"
	}
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		key := name
		if !plainKey.MatchString(name) || name == "for" {
			key = quote(name)
		}
		fmt.Fprintf(&b, "%s = %s\n", key, entries[name])
	}
	return "{\n" + b.String() + "}"
}

func quote(text string) string { return `"` + escape(text, false) + `"` }

// escape returns a text as it stands between quotes. Open says that "${" follows it.
func escape(text string, open bool) string {
	var b strings.Builder
	for i, r := range text {
		rest := text[min(i+1, len(text)):]
		switch special := r == '$' || r == '%'; {
		case special && strings.HasPrefix(rest, "{"):
			b.WriteString(string(r) + string(r))
		case special && strings.HasPrefix(strings.TrimLeft(rest, "$%"), "{"), special && open && strings.Trim(rest, "$%") == "":
			fmt.Fprintf(&b, `\u%04x`, r) // it would change the meaning of what follows
		case r == '"' || r == '\\':
			b.WriteString(`\` + string(r))
		case r == '\n':
			b.WriteString(`\n`)
		case unicode.IsControl(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}
