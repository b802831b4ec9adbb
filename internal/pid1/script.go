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

// insistsOnPID1 reports whether a shell script compares its PID with 1, and fails if they differ.
func insistsOnPID1(script []byte) bool {
	// Without quotes and brackets, the usual ways to write the comparison have the same words.
	plain := strings.NewReplacer(`"`, "", "'", "", "[", " ", "]", " ", "${$}", "$$", ";", " ", "\\\n", " ")
	var code strings.Builder
	for line := range strings.Lines(string(script)) {
		if !strings.HasPrefix(strings.TrimSpace(line), "#") {
			code.WriteString(line)
		}
	}
	words := strings.Fields(plain.Replace(code.String()))
	for i := 0; i+4 < len(words); i++ {
		if words[i] != "$$" || words[i+2] != "1" {
			continue
		}
		switch words[i+1] + " " + words[i+3] {
		case "= ||", "== ||", "-eq ||", "!= then", "-ne then", "!= &&", "-ne &&":
			if fails(words[i+4:]) {
				return true
			}
		}
	}
	return false
}

// fails reports whether the words of a branch lead to an exit with an error, before anything else takes over.
func fails(branch []string) bool {
	const maxWords = 40 // enough for a message
	for i, word := range branch[:min(len(branch), maxWords)] {
		switch word {
		case "fi", "else", "}", "exec":
			return false
		case "exit":
			return i+1 < len(branch) && '1' <= branch[i+1][0] && branch[i+1][0] <= '9'
		}
	}
	return false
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
