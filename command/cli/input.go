package cli

import (
	"os"
	"strings"

	"waypoint/errs"
	"waypoint/internal/textfile"
)

// MaxInput is the size of the largest file with a value, a key or variables, in bytes.
const MaxInput = 1 << 20

// ReadInput returns the bytes of a file that the user has named; "-" is standard input.
func (e *Env) ReadInput(name string) ([]byte, error) {
	if name == "-" {
		return textfile.ReadRaw(e.Stdin, MaxInput)
	}
	f, err := os.Open(e.Path(name))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return textfile.ReadRaw(f, MaxInput)
}

// InputName returns how messages name a file that was passed to Env.ReadInput.
func InputName(name string) string {
	if name == "-" {
		return "standard input"
	}
	return name
}

// ReadContent returns the text itself, or for "@file" the bytes of that file
// ("@-" is standard input). "@@x" is the text "@x".
func ReadContent(env *Env, text string) (string, error) {
	name := strings.TrimPrefix(text, "@")
	if !NamesFile(text) {
		return name, nil
	}
	raw, err := env.ReadInput(name)
	if err != nil {
		return "", unreadable(name, err)
	}
	return string(raw), nil
}

// ReadValue is like ReadContent, but it converts the text of a file to UTF-8 and removes one newline from its end.
func ReadValue(env *Env, text string) (string, error) {
	content, err := ReadContent(env, text)
	if err != nil || !NamesFile(text) {
		return content, err
	}
	value, err := textfile.Decode([]byte(content))
	if err != nil {
		return "", unreadable(text[1:], err)
	}
	return strings.TrimSuffix(string(value), "\n"), nil
}

// ReadTrimmed is like ReadValue, for values that never have space around them, such as tokens. It also removes a byte
// order mark and the line ends of Windows from a text that is not in a file, because a shell may have read it from
// one.
func ReadTrimmed(env *Env, text string) (string, error) {
	value, err := ReadValue(env, text)
	return strings.TrimSpace(string(textfile.NormalizeIfText([]byte(value)))), err
}

func unreadable(name string, err error) error {
	return errs.New(errs.Invalid, "read the value from %s: %w", InputName(name), err)
}

// NamesFile reports whether the value of a flag or argument has the form "@file".
func NamesFile(text string) bool {
	return strings.HasPrefix(text, "@") && !strings.HasPrefix(text, "@@")
}
