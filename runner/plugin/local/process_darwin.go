package local

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// handle refers to a process. Without pidfds, the pid could be reused between the check
// and the signal.
type handle struct {
	process
	pid int
}

// open returns nil if the process has exited.
func (p process) open() *handle {
	if !p.alive() {
		return nil
	}
	return &handle{process: p, pid: p.PID}
}

func (h *handle) close() {}

// signal sends sig. It ignores processes that have exited.
func (h *handle) signal(sig syscall.Signal) error {
	if !h.alive() {
		return nil
	}
	if err := syscall.Kill(h.pid, sig); err != nil && err != syscall.ESRCH {
		return err
	}
	return nil
}

// killSession kills the process and its process group.
func (h *handle) killSession() {
	if h.alive() {
		_ = syscall.Kill(-h.pid, syscall.SIGKILL)
	}
}

// orphans returns nothing: this system does not tell which deployment a process is from.
func orphans(int, string) []process { return nil }

// alive reports whether the process runs. A zombie does not.
func (p process) alive() bool {
	const zombie = 5 // SZOMB
	info, err := unix.SysctlKinfoProc("kern.proc.pid", p.PID)
	return err == nil && int(info.Proc.P_pid) == p.PID && startOf(info) == p.Start && info.Proc.P_stat != zombie
}

func startTime(pid int) (uint64, error) {
	info, err := unix.SysctlKinfoProc("kern.proc.pid", pid)
	if err != nil {
		return 0, err
	}
	return startOf(info), nil
}

func startOf(info *unix.KinfoProc) uint64 {
	t := info.Proc.P_starttime
	return uint64(time.Unix(t.Sec, int64(t.Usec)*1000).UnixMicro())
}

func bootID() (string, error) { return unix.Sysctl("kern.bootsessionuuid") }
