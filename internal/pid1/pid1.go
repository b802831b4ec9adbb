// Package pid1 recognizes commands that start an init system which runs only as the first process of its
// PID namespace, such as s6-overlay and systemd. It reads their files and runs nothing.
//
// The package names an init system only if it is sure: "/init" may be anybody's program, and version 2 of
// s6-overlay does not check its PID. The package must not know where the files are.
package pid1

import (
	"bytes"
	"cmp"
	"path"
	"slices"
	"strings"
)

// MaxHead is how many bytes of a file are needed.
const MaxHead = 64 << 10

// S6Overlay is the name that Command.Init returns for s6-overlay.
const S6Overlay = "s6-overlay"

// ExitForRestart is the exit code in the record of an instance whose init system has ended so that the platform starts
// another instance with the new configuration. It is EX_TEMPFAIL of sysexits.h.
const ExitForRestart = 75

const (
	maxSteps    = 4 // the longest chain from a command through scripts to the init system
	defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
)

// File is a regular file.
type File struct {
	Path string // where it is, if its name is a symbolic link
	Head []byte // its first MaxHead bytes
}

// Command is a command and its surroundings.
type Command struct {
	Argv []string
	Path string                  // the value of PATH
	Dir  string                  // the working directory
	Read func(name string) *File // by an absolute name; nil if there is no such file, or it cannot be read
}

// Suspect reports whether a command names something that may be an init system. It is for callers for whom
// reading files is expensive.
func Suspect(argv []string) bool {
	return slices.ContainsFunc(strings.Fields(strings.Join(argv, " ")), func(word string) bool {
		name := path.Base(word)
		return name == "init" || name == "linuxrc" || byName(name) != ""
	})
}

// Init returns the name of the init system that the command starts, or "" if it starts none that must be PID 1.
func (c Command) Init() string {
	argv := c.Argv
	for step := 0; step < maxSteps && len(argv) > 0; step++ {
		if len(argv) == 3 && isShell(argv[0]) && argv[1] == "-c" {
			argv = simpleCommand(strings.TrimPrefix(argv[2], "exec "), nil)
			continue
		}
		file := c.find(argv[0])
		if file == nil {
			return ""
		}
		if name := recognize(argv, file); name != "" {
			return name
		}
		argv = successor(file.Head, argv[1:])
	}
	return ""
}

// find looks a program up as a shell does.
func (c Command) find(program string) *File {
	dirs := []string{""}
	if !strings.Contains(program, "/") {
		dirs = strings.Split(cmp.Or(c.Path, defaultPath), ":")
	}
	for _, dir := range dirs {
		name := path.Join(dir, program)
		if !path.IsAbs(name) {
			name = path.Join("/", c.Dir, name)
		}
		if file := c.Read(name); file != nil {
			return file
		}
	}
	return nil
}

// recognize returns the init system that a program is, or "".
func recognize(argv []string, file *File) string {
	called := path.Base(argv[0])
	actual := path.Base(file.Path)
	switch {
	case bytes.HasPrefix(file.Head, []byte("#!")):
		if bytes.Contains(file.Head, []byte("\nexec s6-overlay-suexec ")) {
			return S6Overlay
		}
		if insistsOnPID1(file.Head) {
			return "an init script"
		}
		return ""
	case slices.Contains(argv, "--user") || slices.Contains(argv, "--version"):
		return ""
	case actual == "busybox" && (called == "init" || called == "linuxrc"):
		return "BusyBox init"
	case actual == "init" && bytes.Contains(file.Head, []byte("INIT_VERSION=sysvinit")):
		return "SysV init"
	}
	return byName(actual)
}

// byName returns the init system whose program has this name, or "".
func byName(program string) string {
	switch program {
	case "systemd", "runit", "s6-linux-init":
		return program
	case "s6-overlay-suexec":
		return S6Overlay
	case "runit-init":
		return "runit"
	case "openrc-init":
		return "OpenRC"
	}
	return ""
}

func isShell(program string) bool {
	return slices.Contains([]string{"sh", "ash", "bash", "dash"}, path.Base(program))
}
