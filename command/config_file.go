package command

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/posener/complete"

	"waypoint/api/configpb"
	"waypoint/command/cli"
	"waypoint/internal/amount"
	"waypoint/runner/projectfile"
)

// configFile holds the flags that write a variable to a file.
type configFile struct {
	flags *cli.Flags
	path  string
	mode  string
	owner string
}

func configFileFlags(f *cli.Flags) *configFile {
	c := &configFile{flags: f}
	f.String(&c.path, "file", "", complete.PredictAnything,
		"write the value to a file at this absolute `path` in each instance, instead of setting an "+
			"environment variable")
	f.String(&c.mode, "mode", "", complete.PredictSet("0400", "0440", "0444", "0600", "0640", "0644"),
		"octal `mode` of that file; default: 0600")
	f.String(&c.owner, "owner", "", complete.PredictAnything,
		"`owner` of that file: user, user:group or :group; default: the user that runs the entrypoint")
	return c
}

// resolve returns the file to which instances write the variable in args. It returns nil for an environment variable.
func (c *configFile) resolve(args []string) (*configpb.File, error) {
	if !c.flags.IsSet("file") {
		if c.flags.IsSet("mode") || c.flags.IsSet("owner") {
			return nil, cli.Usagef("-mode and -owner need -file")
		}
		return nil, nil
	}
	file := &configpb.File{Path: c.path, Owner: c.owner}
	if len(args) > 1 {
		return nil, cli.Usagef("-file takes one variable at a time, got %d", len(args))
	}
	if !projectfile.ValidFilePath(c.path) {
		return nil, cli.Usagef("-file=%s: use an absolute path without \"..\", \"//\" or a trailing \"/\"", c.path)
	}
	if c.flags.IsSet("mode") {
		mode, ok := projectfile.ParseFileMode(c.mode)
		if !ok {
			return nil, cli.Usagef("-mode=%s: use octal permissions from 0001 to 0777, such as 0640", c.mode)
		}
		file.Mode = mode
	}
	return file, nil
}

// formatDestination describes where a variable is written to.
func formatDestination(file *configpb.File) string {
	if file == nil {
		return "environment"
	}
	return strings.TrimSpace(fmt.Sprintf("%s %04o %s", file.GetPath(), file.GetMode(), file.GetOwner()))
}

// maxShownValue is the longest file content, in characters, that a table shows.
const maxShownValue = 60

// formatValue returns a variable's value if it fits into a cell, otherwise its size.
func formatValue(v *configpb.Variable) (cell string, fits bool) {
	value := v.GetValue()
	line := strings.TrimSuffix(value, "\n")
	isOneLine := !strings.ContainsFunc(line, unicode.IsControl)
	isLongFile := v.GetFile() != nil && utf8.RuneCountInString(line) > maxShownValue
	switch {
	case isOneLine && !isLongFile:
		return line, true
	case v.GetFile() == nil:
		return "(" + amount.Count(1+strings.Count(line, "\n"), "line") + ")", false
	}
	return "(" + amount.Bytes(uint64(len(value))) + ")", false
}
