// Package envfile reads .env files with the parser of Docker Compose, and adds what that parser does not report:
// line numbers, what was left out, and errors without the values, which are often passwords. It must not know what
// the variables are for.
package envfile

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/sirupsen/logrus"

	"waypoint/internal/textfile"
)

// Limits in bytes.
const (
	maxStatement = 128 << 10 // the size of an assignment, with all its lines
	maxExpanded  = 16 << 20  // the total size of all values that references stand for
)

// Entry is an assignment.
type Entry struct {
	Line        int // the line on which the assignment begins
	Name, Value string
	NoValue     bool     // the line has only the name, and the environment lacks it
	Inherited   []string // variables of the environment that the value is made from
	Blank       bool     // the value refers to a variable that is not set, and lacks that part
}

// Parse returns the assignments of a file in their order; raw is the file as an editor saved it. As in Docker
// Compose, a reference or a name without a value stands for a variable of the environment, or else for an earlier
// variable of the file. Errors begin with the line number.
func Parse(raw []byte, environment func(name string) (string, bool)) ([]Entry, error) {
	text, err := textfile.Normalize(raw)
	if err != nil {
		return nil, err
	}
	logrus.SetOutput(io.Discard) // the parser would log what follows a "$" in a password
	p := parser{environment: environment, values: map[string]string{}}
	var statement strings.Builder
	first, number := 1, 0
	for line := range strings.Lines(string(text) + "\n") {
		number++
		isOpen := statement.Len() > 0
		statement.WriteString(line)
		if statement.Len() > maxStatement {
			return nil, fmt.Errorf("line %d has a value of more than %d KiB, or lacks a closing quote",
				first, maxStatement>>10)
		}
		if isOpen && !strings.ContainsAny(line, `"'`) {
			continue
		}
		switch err := p.parse(statement.String(), first); {
		case err == nil:
			statement.Reset()
			first = number + 1
		case !errors.Is(err, errOpen):
			return nil, fmt.Errorf("line %d %w", first, err)
		}
	}
	if statement.Len() > 0 {
		return nil, fmt.Errorf("line %d %w", first, errOpen)
	}
	return p.entries, nil
}

var errOpen = errors.New("lacks a closing quote")

// parser passes one statement at a time to the library.
type parser struct {
	environment func(string) (string, bool)
	values      map[string]string // the values of the statements that were parsed so far
	entries     []Entry
	expanded    int // bytes that references have stood for so far
}

// onlyName matches a statement without a value.
var onlyName = regexp.MustCompile(`^\s*(?:export\s+)?([^\s#=:]+)\s*$`)

func (p *parser) parse(statement string, line int) error {
	entry := Entry{Line: line}
	var unset, earlier []string
	values, err := dotenv.UnmarshalWithLookup(statement, func(name string) (string, bool) {
		value, inherited := p.environment(name)
		ok := inherited
		if !inherited {
			value, ok = p.values[name]
		}
		switch {
		case inherited:
			entry.Inherited = append(entry.Inherited, name)
		case ok:
			earlier = append(earlier, name)
		default:
			unset = append(unset, name)
		}
		p.expanded += len(value)
		if p.expanded > maxExpanded {
			return "", true
		}
		return value, ok
	})
	isAssigned := func(name string) bool {
		_, assigned := values[name]
		return assigned
	}
	switch {
	case err != nil:
		return explain(err, statement)
	case p.expanded > maxExpanded:
		return fmt.Errorf("makes the values larger than %d MiB: use fewer references", maxExpanded>>20)
	case len(values) > 1 && slices.ContainsFunc(earlier, isAssigned):
		// The library does not tell whether the reference comes before or after the new value.
		return errors.New(
			"has several assignments, and uses a variable that one of them changes: give each a line of its own")
	}
	if name := onlyName.FindStringSubmatch(statement); name != nil && len(values) == 0 {
		p.entries = append(p.entries, Entry{Line: line, Name: name[1], NoValue: true})
	}
	entry.Inherited = slices.Compact(slices.Sorted(slices.Values(entry.Inherited)))
	unset = slices.Compact(slices.Sorted(slices.Values(unset)))
	entry.Blank = slices.ContainsFunc(unset, func(name string) bool { return lacksDefault(statement, name) })
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if err := checkEncoding(values[name]); err != nil {
			return err
		}
		entry.Name, entry.Value = name, values[name]
		p.values[name] = entry.Value
		p.entries = append(p.entries, entry)
	}
	return nil
}

// lacksDefault reports whether a statement refers to a variable without saying what to do if it is not set.
func lacksDefault(statement, name string) bool {
	return strings.Contains(statement, "$"+name) || strings.Contains(statement, "${"+name+"}")
}

func checkEncoding(text string) error {
	if problem, ok := errors.AsType[*textfile.Error](textfile.Check([]byte(text))); ok {
		return errors.New(problem.Problem)
	}
	return nil
}

// explain replaces an error of the library, which may quote a value.
func explain(err error, statement string) error {
	var required *template.MissingRequiredError
	var invalid *template.InvalidTemplateError
	switch {
	case errors.As(err, &required):
		return fmt.Errorf("needs a value for %s: set it in an earlier line or in the environment", required.Variable)
	case errors.As(err, &invalid):
		return errors.New(`has "${" without a name and "}": put the value in single quotes to keep it`)
	case strings.Contains(err.Error(), ": unterminated quoted value "):
		return errOpen
	}
	if err := checkEncoding(statement); err != nil {
		return err
	}
	return errors.New("is not NAME=VALUE: begin comments with #, and put values of several lines in quotes")
}
