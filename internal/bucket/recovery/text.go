package recovery

import (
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

// document is the file's JSON, in which users can correct the endpoint and the store's key.
type document struct {
	About           string `json:"about"`
	Advice          string `json:"advice"`
	Usage           string `json:"usage"`
	Format          int    `json:"waypoint_recovery"`
	Endpoint        string `json:"endpoint"`
	Region          string `json:"region"`
	Bucket          string `json:"bucket"`
	Path            string `json:"path"`
	Folder          string `json:"folder"`
	AccessKeyID     string `json:"access_key_id"`
	SecretAccessKey string `json:"secret_access_key"`
	Signed          bool   `json:"signed"`
	CA              string `json:"ca,omitempty"` // the only value that is always too long for a line
	// EarlierIdentities and ReplacedIn have the fields of each bucketpb.EarlierIdentity.
	EarlierIdentities []string `json:"earlier_identities,omitempty"`
	ReplacedIn        []string `json:"replaced_in,omitempty"`
	Identity          string   `json:"identity"`
}

// longValue matches a value that needs a line of its own.
var longValue = regexp.MustCompile(`(?m)^("\w+":) (.{60,})$`)

func (d document) encode() ([]byte, error) {
	text, err := json.MarshalIndent(d, "", "")
	return longValue.ReplaceAll(text, []byte("$1\n$2")), err
}

const quoted = `"(?:[^"\\]|\\[\s\S])*"`

var (
	replyPrefix = regexp.MustCompile(`(?m)^[ \t]*(?:>[ \t]*)+`)
	lineBreak   = regexp.MustCompile(`[ \t]*\n\s*`)
	oneString   = regexp.MustCompile(quoted)
	// A closing quote that was lost lets a string end at the next name, which then follows it directly.
	fieldValue = regexp.MustCompile(`^(` + quoted + `|\[(?:\s*` + quoted + `\s*,?)*\s*\]|\d+|true|false)(?:[\s,}]|$)`)
)

// reader has the text of a file. Its methods note the first damage that they meet.
type reader struct {
	text   string
	damage error
}

// newReader undoes what editors and mail programs do to a text. It keeps the lines.
func newReader(text string) *reader {
	text = strings.Map(func(c rune) rune {
		switch {
		case textfile.IsCurlyQuote(c) || c == '«' || c == '»':
			return '"'
		case unicode.Is(unicode.Cf, c):
			return -1
		case textfile.IsInvisible(c):
			return ' '
		case unicode.Is(unicode.Pd, c):
			return '-'
		}
		return c
	}, text)
	return &reader{text: replyPrefix.ReplaceAllString(text, "")}
}

// find returns the places of a field's values.
func (r *reader) find(name string) [][]int {
	return regexp.MustCompile(`"\s*`+name+`\s*"\s*:\s*`).FindAllStringIndex(r.text, -1)
}

func (r *reader) has(name string) bool { return r.find(name) != nil }

// fail notes that a field is damaged, or else missing.
func (r *reader) fail(name, problem string) {
	if at := regexp.MustCompile(`\b` + name + `\b`).FindStringIndex(r.text); at != nil {
		r.failAt(at[0], name, problem)
	} else if r.damage == nil {
		r.damage = fmt.Errorf("the line with %q is missing", name)
	}
}

func (r *reader) failAt(offset int, name, problem string) {
	if r.damage == nil {
		r.damage = fmt.Errorf("line %d is damaged: %q %s", 1+strings.Count(r.text[:offset], "\n"), name, problem)
	}
}

// raw returns the JSON of a field without line breaks, or "" if it is missing or damaged.
func (r *reader) raw(name string) (value string) {
	for _, at := range r.find(name) {
		match := fieldValue.FindStringSubmatch(r.text[at[1]:])
		if match == nil {
			r.failAt(at[0], name, "has lost a quote or a bracket")
			return ""
		}
		next := lineBreak.ReplaceAllString(match[1], "")
		if value != "" && next != value {
			r.failAt(at[0], name, "is there twice, with different values")
		}
		value = next
	}
	return value
}

// list returns the strings of a field that may be missing.
func (r *reader) list(name string) (values []string) {
	for _, text := range oneString.FindAllString(r.raw(name), -1) {
		var value string
		if json.Unmarshal([]byte(text), &value) != nil {
			r.fail(name, "has a wrong backslash or a control character")
		}
		values = append(values, value)
	}
	return values
}

// optional returns the string of a field that may be missing or empty.
func (r *reader) optional(name string) string {
	return strings.Trim(strings.Join(r.list(name), "\n"), " ")
}

// required returns the string of a field, which may be empty.
func (r *reader) required(name string) string {
	if !r.has(name) {
		r.fail(name, "has lost a quote or its colon")
	}
	return r.optional(name)
}

// checked returns the string of a field that must pass a test.
func (r *reader) checked(name string, isValid func(string) bool, problem string) string {
	value := r.required(name)
	if !isValid(value) {
		r.fail(name, problem)
	}
	return value
}

func (r *reader) number(name string) int {
	number, err := strconv.Atoi(r.raw(name))
	if err != nil {
		r.fail(name, "has no number")
	}
	return number
}
