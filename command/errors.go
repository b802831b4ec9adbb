package command

import (
	"errors"
	"fmt"
)

const (
	codeDone   = 0
	codeFailed = 1
	codeUsage  = 2
	// codeSettings is EX_CONFIG of sysexits.h. Service managers do not restart an agent that
	// exits with it. 2 is also the code of Go programs that crash.
	codeSettings = 78
)

// exitCode is the error of a command that has already printed everything: the
// process only has to exit with this code.
type exitCode int

func (c exitCode) Error() string { return fmt.Sprintf("exit with code %d", int(c)) }

// codedError is an error with its own exit code.
type codedError struct {
	error
	code int
}

func (e *codedError) Unwrap() error { return e.error }

// withExitCode returns an error that is printed like err, and with which the process exits with code.
func withExitCode(err error, code int) error { return &codedError{error: err, code: code} }

// usageError is an error in the arguments or flags.
type usageError struct{ text string }

func (e *usageError) Error() string { return e.text }

func usagef(format string, args ...any) error {
	return &usageError{text: fmt.Sprintf(format, args...)}
}

// invalidSettings is an error in the files or the environment of an agent.
func invalidSettings(err error) error { return withExitCode(usagef("%v", err), codeSettings) }

// errInterrupted is the cause of a context that an interrupt canceled.
var errInterrupted = errors.New("interrupted")

// noArgs returns an error if there are arguments.
func noArgs(args []string) error {
	if len(args) > 0 {
		return usagef("unexpected argument %q", args[0])
	}
	return nil
}

// oneArg returns the only argument; what names it in errors.
func oneArg(args []string, what string) (string, error) {
	switch {
	case len(args) == 0 || args[0] == "":
		return "", usagef("%s is missing", what)
	case len(args) > 1:
		return "", usagef("unexpected argument %q", args[1])
	}
	return args[0], nil
}
