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
	lines []string
	// origins has, for each line, the place in the Compose files that it was made from.
	origins []Position
	// at is the origin of the lines that are written next.
	at Position
}

func (w *writer) line(format string, args ...any) {
	for line := range strings.SplitSeq(fmt.Sprintf(format, args...), "\n") {
		w.lines = append(w.lines, line)
		w.origins = append(w.origins, w.at)
	}
}

func (w *writer) append(other *writer) {
	w.lines = append(w.lines, other.lines...)
	w.origins = append(w.origins, other.origins...)
}

// block writes a block whose content the function body writes. If body writes nothing, the block is left out.
func (w *writer) block(header string, body func()) {
	before := len(w.lines)
	at := w.at
	if before == 0 || !strings.HasSuffix(w.lines[before-1], "{") {
		w.line("")
	}
	w.line("%s {", header)
	opened := len(w.lines)
	body()
	w.at = at
	if len(w.lines) == opened {
		w.lines = w.lines[:before]
		w.origins = w.origins[:before]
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

// text writes an attribute that is a string, unless the string is empty.
func (w *writer) text(name, value string) {
	if value != "" {
		w.set(name, quote(value))
	}
}

// flag writes an attribute that is true, and leaves out one that is false.
func (w *writer) flag(name string, value bool) {
	if value {
		w.set(name, "true")
	}
}

// format returns the indented text. It neither adds nor removes lines, so that the origins stay valid.
func (w *writer) format() []byte { return hclwrite.Format([]byte(strings.Join(w.lines, "\n") + "\n")) }

// list returns the expression for a list. The function expression converts each item.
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

// object returns the expression for a map, whose values are expressions already.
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

// escape returns a text as it is written between the quotes of a template. If beforeReference is true, "${" will
// follow the text directly.
func escape(text string, beforeReference bool) string {
	var b strings.Builder
	sigilsEnd := 0 // the index after the sigils around i, which is searched once for each run of them
	for i, r := range text {
		rest := text[min(i+1, len(text)):]
		isSigil := r == '$' || r == '%'
		if isSigil && i >= sigilsEnd {
			sigilsEnd = len(text) - len(strings.TrimLeft(rest, "$%"))
		}
		afterSigils := text[sigilsEnd:]
		leadsToBrace := strings.HasPrefix(afterSigils, "{") || (beforeReference && afterSigils == "")
		switch {
		case isSigil && strings.HasPrefix(rest, "{"):
			b.WriteString(string(r) + string(r))
		case isSigil && leadsToBrace:
			// Written as itself, the character could combine with the sigils after it into an escape such as "$${".
			fmt.Fprintf(&b, `\u%04x`, r)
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
