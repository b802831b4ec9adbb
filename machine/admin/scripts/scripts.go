// Package scripts has the POSIX shell scripts that an admin's computer runs as root on machines, with "set -eu". Values
// reach a script only as its arguments.
//
// It must not know how a script gets to a machine.
package scripts

import (
	"embed"
	"strings"
)

//go:embed *.sh lib/*.sh
var files embed.FS

// Text returns the script with a name such as "inspect.sh", and panics if there is none. A machine does not have these
// files, so each line ". ./NAME" is replaced with the script that it names.
func Text(name string) string {
	data, err := files.ReadFile(name)
	if err != nil {
		panic(err)
	}
	var text strings.Builder
	for line := range strings.Lines(string(data)) {
		included, isInclude := strings.CutPrefix(line, ". ./")
		if isInclude {
			line = Text(strings.TrimSpace(included))
		}
		text.WriteString(line)
	}
	return text.String()
}
