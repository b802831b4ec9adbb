package entrypoint

import "syscall"

// maxOpenFiles is what Docker gave containers before version 29. With more, programs that close each possible
// descriptor would need minutes to start.
const maxOpenFiles = 1 << 20

// RaiseFileLimit raises the soft limit of open files to the hard limit, for the command, exec sessions and an init
// system. Since Docker 29, the soft limit is 1,024, which a server exceeds with as many connections:
// https://docs.docker.com/engine/release-notes/29/
//
// A plain init changes nothing, and a failure is only a warning.
func (c *Config) RaiseFileLimit(environ []string) {
	if len(c.Addrs) == 0 || c.Disable || c.flag(environ, EnvKeepFileLimit, false) {
		return
	}

	// Go has raised a lower soft limit to one below the hard limit, but would give children the old one.
	var limit syscall.Rlimit
	err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit)
	if err != nil || limit.Cur == limit.Max {
		return
	}

	limit.Cur = min(limit.Max, maxOpenFiles)
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		c.warn("cannot raise the limit of open files: %v", err)
	}
}
