package pid1

import (
	"bytes"
	"slices"
	"strings"
)

// successor returns the command by which a start script replaces itself in its last line, such as "exec /init" or
// `exec "$@"`. It returns nil if the script may do something else, for example because it looks at its PID.
func successor(script []byte, args []string) []string {
	if !bytes.HasPrefix(script, []byte("#!")) || len(script) >= MaxHead {
		return nil
	}
	last := ""
	for line := range strings.Lines(string(script)) {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		before := strings.Fields(last)
		readsPID := strings.Contains(line, "$$")
		followsExec := slices.Contains(before, "exec")
		argsChanged := slices.Contains(before, "shift") || strings.Contains(last, "set --")
		if readsPID || followsExec || argsChanged {
			return nil
		}
		last = line
	}
	command, ok := strings.CutPrefix(last, "exec ")
	if !ok {
		return nil
	}
	return simpleCommand(command, args)
}

// simpleCommand splits a line of a shell script into words, with args in place of "$@". It returns nil if only a
// shell could interpret the line.
func simpleCommand(line string, args []string) []string {
	var argv []string
	for _, word := range strings.Fields(line) {
		switch {
		// "$@" is accepted only once in a line. Otherwise args would multiply with each script in a chain of scripts.
		case (word == `"$@"` || word == "$@") && strings.Count(line, "$@") == 1:
			argv = append(argv, args...)
		case strings.ContainsAny(word, "$`\"'\\;&|<>(){}*?["):
			return nil
		default:
			argv = append(argv, word)
		}
	}
	return argv
}
