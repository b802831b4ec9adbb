package ssh

import (
	"cmp"
	"fmt"
	"strings"

	"waypoint/errs"
)

// ExitError is the error of a script that has failed.
type ExitError struct {
	Code   int
	Stderr string
}

// errorLines is how many lines of a script's standard error its error shows.
const errorLines = 12

func (e *ExitError) Error() string {
	return cmp.Or(lastLines(e.Stderr, errorLines), fmt.Sprintf("exit code %d", e.Code))
}

// sshFailed is the exit code with which ssh reports its own errors.
const sshFailed = 255

// explain returns the error for a script that has not started. OpenSSH tells its errors apart only by their text.
func explain(destination string, code int, stdout, stderr string) error {
	said := lastLines(stderr, 1)
	switch {
	case code != sshFailed:
		return errs.New(errs.Invalid, "the login does not run commands (%s): connect as a user who has a shell",
			cmp.Or(lastLines(stdout+"\n"+stderr, 1), fmt.Sprintf("exit code %d", code)))
	case strings.Contains(stderr, "IDENTIFICATION HAS CHANGED"):
		return errs.New(errs.Unauthenticated,
			`the host key has changed: if the machine was installed anew, remove its old key with "ssh-keygen -R HOST"`)
	case strings.Contains(stderr, "Host key verification failed"):
		return errs.New(errs.Unauthenticated,
			`the host key is unknown: run "ssh %s" once, and accept the key`, destination)
	case strings.Contains(stderr, "Permission denied") || strings.Contains(stderr, "Too many authentication failures"):
		return errs.New(errs.Unauthenticated,
			`the machine refused your ssh key (%s): load the right key with "ssh-add", `+
				`or install it with "ssh-copy-id %s"`,
			said, destination)
	}
	return errs.New(errs.Unavailable, `ssh cannot connect (%s): check that "ssh %s" works`, said, destination)
}

// lastLines returns the last n lines of a text that are not blank.
func lastLines(text string, n int) string {
	var lines []string
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line != "" {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}
