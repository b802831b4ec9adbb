package recovery

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"

	"waypoint/internal/textfile"
)

// The file is JSON, but it is read years later, out of a mail or a password manager. So it is written in short lines,
// and the reader looks only for the names of its fields and their values.

// maxLine is the length from which a value gets a line of its own. Mail programs wrap longer lines.
const maxLine = 72

// field is a name with a string, a list of strings, a number or a boolean.
type field struct {
	name  string
	value any
}

func encode(fields []field) ([]byte, error) {
	var entries []string
	for _, f := range fields {
		var text bytes.Buffer
		encoder := json.NewEncoder(&text)
		encoder.SetEscapeHTML(false)
		if err := encoder.Encode(f.value); err != nil {
			return nil, err
		}
		value := strings.TrimSpace(text.String())
		if _, isList := f.value.([]string); isList {
			value = "[\n" + strings.ReplaceAll(value[1:len(value)-1], `","`, "\",\n\"") + "\n]"
		}
		entry := fmt.Sprintf("%q: %s", f.name, value)
		if firstLine, _, _ := strings.Cut(entry, "\n"); len(firstLine) >= maxLine {
			entry = fmt.Sprintf("%q:\n%s", f.name, value)
		}
		entries = append(entries, entry)
	}
	return []byte("{\n" + strings.Join(entries, ",\n") + "\n}\n"), nil
}

const quoted = `"(?:[^"\\]|\\[\s\S])*"`

var (
	replyPrefix = regexp.MustCompile(`(?m)^[ \t]*(?:>[ \t]*)+`)
	lineBreak   = regexp.MustCompile(`[ \t]*\n\s*`)
	oneString   = regexp.MustCompile(quoted)
	// A closing quote that was lost lets a string end at the next name, which then follows it directly.
	fieldValue = regexp.MustCompile(`^(` + quoted + `|\[(?:\s*` + quoted + `\s*,?)*\s*\]|\d+|true|false)(?:[\s,}]|$)`)
)

// document is the text of a file. Its methods note the first damage that they meet.
type document struct {
	text   string
	damage error
}

// newDocument undoes what editors and mail programs do to a text. It keeps the lines.
func newDocument(text string) *document {
	text = strings.Map(func(r rune) rune {
		switch {
		case textfile.IsCurlyQuote(r) || r == '«' || r == '»':
			return '"'
		case unicode.Is(unicode.Cf, r):
			return -1
		case textfile.IsInvisible(r):
			return ' '
		case unicode.Is(unicode.Pd, r):
			return '-'
		}
		return r
	}, text)
	return &document{text: replyPrefix.ReplaceAllString(text, "")}
}

// find returns the places of a field's values.
func (d *document) find(name string) [][]int {
	return regexp.MustCompile(`"\s*`+name+`\s*"\s*:\s*`).FindAllStringIndex(d.text, -1)
}

func (d *document) has(name string) bool { return d.find(name) != nil }

// fail notes that a field is damaged, or else missing.
func (d *document) fail(name, problem string) {
	if at := regexp.MustCompile(`\b` + name + `\b`).FindStringIndex(d.text); at != nil {
		d.failAt(at[0], name, problem)
	} else if d.damage == nil {
		d.damage = fmt.Errorf("the line with %q is missing", name)
	}
}

func (d *document) failAt(offset int, name, problem string) {
	if d.damage == nil {
		d.damage = fmt.Errorf("line %d is damaged: %q %s", 1+strings.Count(d.text[:offset], "\n"), name, problem)
	}
}

// raw returns the JSON of a field without line breaks, or "" if it is missing or damaged.
func (d *document) raw(name string) (value string) {
	for _, at := range d.find(name) {
		match := fieldValue.FindStringSubmatch(d.text[at[1]:])
		if match == nil {
			d.failAt(at[0], name, "has lost a quote or a bracket")
			return ""
		}
		next := lineBreak.ReplaceAllString(match[1], "")
		if value != "" && next != value {
			d.failAt(at[0], name, "is there twice, with different values")
		}
		value = next
	}
	return value
}

// list returns the strings of a field that may be missing.
func (d *document) list(name string) (values []string) {
	for _, text := range oneString.FindAllString(d.raw(name), -1) {
		var value string
		if json.Unmarshal([]byte(text), &value) != nil {
			d.fail(name, "has a wrong backslash or a control character")
		}
		values = append(values, value)
	}
	return values
}

// optional returns the string of a field that may be missing or empty.
func (d *document) optional(name string) string {
	return strings.Trim(strings.Join(d.list(name), "\n"), " ")
}

// required returns the string of a field, which may be empty.
func (d *document) required(name string) string {
	if !d.has(name) {
		d.fail(name, "has lost a quote or its colon")
	}
	return d.optional(name)
}

// checked returns the string of a field that must pass a test.
func (d *document) checked(name string, isValid func(string) bool, problem string) string {
	value := d.required(name)
	if !isValid(value) {
		d.fail(name, problem)
	}
	return value
}

func (d *document) number(name string) int {
	number, err := strconv.Atoi(d.raw(name))
	if err != nil {
		d.fail(name, "has no number")
	}
	return number
}
