package child

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"waypoint/internal/procgroup"
)

// BecomeSubreaper makes the kernel hand orphaned descendants to this process,
// as it does for PID 1.
func BecomeSubreaper() error {
	return unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
}

// childAttr puts a child into a process group of its own, and that group into
// the foreground of stdin's terminal if foreground is set.
func childAttr(stdin *os.File, foreground bool) *syscall.SysProcAttr {
	attr := &syscall.SysProcAttr{Setpgid: true}
	if raw, err := stdin.SyscallConn(); foreground && err == nil {
		attr.Foreground = true
		_ = raw.Control(func(fd uintptr) { attr.Ctty = int(fd) })
	}
	return attr
}

// portFree reports whether a server could listen on a TCP port of all addresses. It only binds:
// net.Listen would first probe the kernel with four more sockets, while the child waits.
func portFree(port int) bool {
	const kind = unix.SOCK_STREAM | unix.SOCK_CLOEXEC
	var addr unix.Sockaddr = &unix.SockaddrInet6{Port: port}
	fd, err := unix.Socket(unix.AF_INET6, kind, 0)
	if err == nil {
		// This is the default, unless a sysctl has changed it.
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, 0)
	} else {
		addr = &unix.SockaddrInet4{Port: port}
		if fd, err = unix.Socket(unix.AF_INET, kind, 0); err != nil {
			return false
		}
	}
	defer unix.Close(fd)
	return unix.Bind(fd, addr) == nil
}

// shellWaits reports whether somebody would continue this process if it
// stopped: it has a controlling terminal, and one of its ancestors is in the
// same session but in another process group, as a shell with job control is.
// POSIX calls such a group not orphaned.
func shellWaits() bool {
	if os.Getpid() == 1 {
		return false
	}
	tty, err := os.OpenFile("/dev/tty", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		return false
	}
	tty.Close()
	session, err := unix.Getsid(0)
	for pid := os.Getppid(); pid > 0 && err == nil; pid = procgroup.Parent(pid) {
		var theirs, group int
		if theirs, err = unix.Getsid(pid); err != nil || theirs != session {
			return false
		}
		if group, err = unix.Getpgid(pid); err == nil && group != unix.Getpgrp() {
			return true
		}
	}
	return false
}

// stopSelf stops our own process group, which is one job of the shell. It
// returns when the shell has continued it.
func stopSelf() { _ = syscall.Kill(0, syscall.SIGSTOP) }

// ForbidNewPrivileges keeps all future descendants of this process from gaining privileges through setuid programs or
// file capabilities. The kernel has this attribute for each thread, and any thread may start a process.
func ForbidNewPrivileges() error {
	if _, _, errno := syscall.AllThreadsSyscall6(unix.SYS_PRCTL, unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0, 0); errno != 0 {
		return errno
	}
	return nil
}
