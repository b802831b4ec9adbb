package child

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"waypoint/entrypoint/proc"
)

const (
	headSize      = 256 // what Linux reads of a file to find out how to run it
	elfMagic      = "\x7fELF"
	byteOrderMark = "\xef\xbb\xbf"
)

// startError says why a file that exists cannot be run. The kernel's error would suggest that the file itself is
// missing.
type startError struct {
	reason string
	err    error
}

func (e *startError) Error() string { return e.reason }

func (e *startError) Unwrap() error { return e.err }

// explainStart takes the error with which the start of a file has failed, and returns it in words that say what to
// change.
func explainStart(path string, err error) error {
	missing := errors.Is(err, fs.ErrNotExist)
	badFormat := errors.Is(err, syscall.ENOEXEC)
	if !missing && !badFormat {
		return err
	}
	head := readHead(path)
	program := interpreter(head)
	var reason string
	switch {
	case carriageReturn(head) != "":
		reason = carriageReturn(head)
	case missing && program != "":
		if _, statErr := os.Stat(program); statErr == nil {
			return err // what is missing is the interpreter's own loader, or the working directory
		}
		reason = fmt.Sprintf("its interpreter %q does not exist: "+
			"install it, or change the script's first line", program)
	case missing && strings.HasPrefix(head, elfMagic):
		reason = "its dynamic loader does not exist: " +
			"build it for this system's C library (glibc or musl), or link it statically"
	case badFormat && strings.HasPrefix(head, elfMagic):
		reason = "exec format error: build it for " + runtime.GOOS + "/" + runtime.GOARCH
	case badFormat && strings.HasPrefix(head, byteOrderMark):
		reason = `it begins with a byte order mark, not with "#!": save it as UTF-8 without one`
	case badFormat && head != "" && program == "":
		reason = `exec format error: a script must begin with a line such as "#!/bin/sh"`
	default:
		return err
	}
	return &startError{reason, err}
}

// readHead returns the beginning of a regular file, or "".
func readHead(path string) string {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	var head bytes.Buffer
	_, _ = io.CopyN(&head, f, headSize) // it may be shorter
	return head.String()
}

// interpreter returns the program that the first line of a script names, or "".
func interpreter(head string) string {
	line, _, _ := strings.Cut(head, "\n")
	line, ok := strings.CutPrefix(line, "#!")
	words := strings.FieldsFunc(line, func(r rune) bool { return r == ' ' || r == '\t' })
	if !ok || len(words) == 0 {
		return ""
	}
	return words[0]
}

// carriageReturn returns an explanation if a script has the line endings of Windows, and otherwise "".
func carriageReturn(head string) string {
	line, _, _ := strings.Cut(head, "\n")
	if !strings.HasPrefix(line, "#!") || !strings.HasSuffix(line, "\r") {
		return ""
	}
	return fmt.Sprintf(`its first line %q ends with a carriage return: `+
		`save it with LF line endings, and add "*.sh text eol=lf" to .gitattributes`, line)
}

// explainExit is for a command that has exited by itself. It logs the likely cause if the command's own output
// would hardly show it.
func (s *supervisor) explainExit(code int) {
	if code == 0 {
		if !s.cfg.ChoosePort && s.cfg.Configs == nil {
			return // a plain init may well run a command that starts a daemon
		}
		if left := s.cfg.Reaper.orphans(); len(left) > 0 {
			s.logf(`the command has exited, but %s (pid %d) went into the background: `+
				`start it in the foreground, without "&" or an option such as --daemon; `+
				`nginx needs command = ["nginx", "-g", "daemon off;"]`,
				left[0].Name, left[0].PID)
		}
		return
	}
	// With "#!/usr/bin/env bash" or "#!/bin/sh -e", the start itself succeeds.
	if path, err := LookPath(s.configs.current.env, s.cfg.Argv[0]); err == nil {
		if reason := carriageReturn(readHead(path)); reason != "" {
			s.logOnce("script", "%s: %s", s.cfg.Argv[0], reason)
		}
	}
}

// orphans returns the running processes whose parents have exited.
func (r *Reaper) orphans() []proc.Process {
	all := proc.Descendants(os.Getpid())
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(all, func(p proc.Process) bool {
		return p.Parent != os.Getpid() || r.started[p.PID] != nil
	})
}
