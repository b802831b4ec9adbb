package local

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// handle refers to a process by pidfd, which stays valid if the pid is reused.
type handle struct {
	process
	pid int
	fd  int
}

// open returns nil if the process has exited.
func (p process) open() *handle {
	fd, err := unix.PidfdOpen(p.PID, 0)
	if err != nil {
		return nil
	}
	h := &handle{process: p, pid: p.PID, fd: fd}
	// Check after opening: the pidfd cannot refer to another process anymore.
	if !p.alive() {
		h.close()
		return nil
	}
	return h
}

func (h *handle) close() { _ = unix.Close(h.fd) }

// signal sends sig. It ignores processes that have exited.
func (h *handle) signal(sig syscall.Signal) error {
	if err := unix.PidfdSendSignal(h.fd, sig, nil, 0); err != nil && err != unix.ESRCH {
		return err
	}
	return nil
}

// killSession kills the process and the rest of its session. It opens the members while
// the session leader is alive, so that none can be an unrelated process.
func (h *handle) killSession() {
	var members []*handle
	for _, member := range sessionMembers(h.pid) {
		if m := member.open(); m != nil {
			members = append(members, m)
		}
	}
	if !h.alive() {
		members = nil
	}
	_ = h.signal(unix.SIGKILL)
	for _, m := range members {
		_ = m.signal(unix.SIGKILL)
		m.close()
	}
}

// alive reports whether the process runs. A zombie does not run, but the state in /proc is only that of the first
// thread. While other threads are left, the process still has its files and ports, and wait4 does not report it.
func (p process) alive() bool {
	stat, err := readStat(p.PID)
	if err != nil || stat.start != p.Start {
		return false
	}
	isDead := stat.state == 'X'
	isZombie := stat.state == 'Z' && stat.threads <= 1
	return !isDead && !isZombie
}

func startTime(pid int) (uint64, error) {
	stat, err := readStat(pid)
	return stat.start, err
}

func bootID() (string, error) {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id)), err
}

func sessionMembers(session int) []process {
	paths, err := filepath.Glob("/proc/[0-9]*")
	if err != nil {
		return nil
	}
	var members []process
	for _, path := range paths {
		pid, err := strconv.Atoi(filepath.Base(path))
		if err != nil {
			continue
		}
		if stat, err := readStat(pid); err == nil && stat.session == session && pid != session {
			members = append(members, process{PID: pid, Start: stat.start})
		}
	}
	return members
}

// orphans returns the remaining processes of a session whose leader has exited. It leaves out those whose parent is in
// the session too, because the parent may need them to shut down cleanly. It returns only processes that have the
// deployment in their environment, because another session may have reused the leader's pid.
func orphans(session int, deployment string) []process {
	var left []process
	members := sessionMembers(session)
	for _, member := range members {
		if slices.ContainsFunc(members, func(p process) bool { return p.PID == parentOf(member.PID) }) {
			continue
		}
		environ, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", member.PID))
		if err == nil && slices.Contains(strings.Split(string(environ), "\x00"), envDeployment+"="+deployment) {
			left = append(left, member)
		}
	}
	return left
}

func parentOf(pid int) int {
	stat, _ := readStat(pid)
	return stat.parent
}

// stat is a part of /proc/<pid>/stat; see proc_pid_stat(5).
type stat struct {
	state   byte
	parent  int
	session int
	threads int    // the number of threads, including the first even if that is a zombie
	start   uint64 // the start time, in clock ticks since boot
}

func readStat(pid int) (stat, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return stat{}, err
	}
	// The second field is the command's name, which may contain spaces and parentheses.
	at := bytes.LastIndexByte(text, ')')
	fields := strings.Fields(string(text[at+1:]))
	if at < 0 || len(fields) < 20 {
		return stat{}, fmt.Errorf("/proc/%d/stat has too few fields", pid)
	}
	parent, err := strconv.Atoi(fields[1])
	if err != nil {
		return stat{}, err
	}
	session, err := strconv.Atoi(fields[3])
	if err != nil {
		return stat{}, err
	}
	threads, err := strconv.Atoi(fields[17])
	if err != nil {
		return stat{}, err
	}
	start, err := strconv.ParseUint(fields[19], 10, 64)
	return stat{state: fields[0][0], parent: parent, session: session, threads: threads, start: start}, err
}
