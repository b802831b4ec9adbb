package ssh

import (
	_ "embed"
	"fmt"
	"strconv"
	"strings"

	"waypoint/errs"
)

// launcher is the only command that a login shell gets. It means the same to sh, zsh, fish and csh. It runs the script
// in the first line of its input. The shell's "read" consumes nothing beyond that line, and fails if the line was cut
// off. The first word of the line keeps any other line from being run.
const launcher = `sh -c 'read -r k s && test "$k" = script && eval "$(printf %b "$s")"'`

//go:embed frame.sh
var frame string

//go:embed find-root.sh
var findRoot string

// quote returns a word that a POSIX shell reads as the given text, which must not contain a zero byte.
func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// encode returns the line from which the launcher runs a script.
func encode(marker, script string, args []string) (string, error) {
	words := []string{quote(marker), quote(script)}
	for _, arg := range args {
		words = append(words, quote(arg))
	}
	var line strings.Builder
	line.WriteString("script ")
	for _, b := range fmt.Appendf(nil, "set -- %s\n%s", strings.Join(words, " "), frame) {
		switch {
		case b == 0:
			return "", errs.New(errs.Invalid, "a shell cannot take text with a zero byte")
		case b < ' ' || b > '~' || b == '\\':
			fmt.Fprintf(&line, `\0%03o`, b)
		default:
			line.WriteByte(b)
		}
	}
	return line.String() + "\n", nil
}

// result is what a script has printed, and its exit code.
type result struct {
	started        bool
	stdout, stderr string
	code           int
}

// decode finds the result of a script in the output of ssh. It reports whether the script has run to its end.
func decode(marker, stdout, stderr string) (r result, complete bool) {
	_, stderr, _ = strings.Cut(stderr, marker+"\n")
	stderr, _, _ = strings.Cut(stderr, marker+"\n")
	r.stderr = strings.TrimSpace(stderr)
	_, stdout, r.started = strings.Cut(stdout, marker+"\n")
	stdout, end, _ := strings.Cut(stdout, marker+" ")
	r.stdout = strings.TrimRight(stdout, "\n")
	end, _, complete = strings.Cut(end, "\n")
	code, err := strconv.Atoi(end)
	r.code = code
	return r, complete && err == nil
}
