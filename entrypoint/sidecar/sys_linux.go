package sidecar

import (
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"

	"waypoint/entrypoint/child"
)

// memoryFile returns a file that needs no writable file system.
func memoryFile() (*os.File, error) {
	fd, err := unix.MemfdCreate("waypoint", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("memfd_create", err)
	}
	return os.NewFile(uintptr(fd), "record"), nil
}

// outputPipe returns a pipe whose reads can have deadlines in every process that inherits it, and whose writes block.
func outputPipe() (reader, writer *os.File, err error) {
	var ends [2]int
	if err := unix.Pipe2(ends[:], unix.O_CLOEXEC); err != nil {
		return nil, nil, os.NewSyscallError("pipe2", err)
	}
	err = unix.SetNonblock(ends[0], true)
	return os.NewFile(uintptr(ends[0]), "output"), os.NewFile(uintptr(ends[1]), "output"), err
}

// addressLifeline says which signal this process gets when an armed lifeline loses its last writer; see fcntl(2).
func addressLifeline(reader *os.File, sig syscall.Signal) {
	if _, err := unix.FcntlInt(reader.Fd(), unix.F_SETSIG, int(sig)); err == nil {
		_, _ = unix.FcntlInt(reader.Fd(), unix.F_SETOWN, os.Getpid())
	}
}

// armLifeline switches the signal of addressLifeline on or off.
func armLifeline(reader *os.File, armed bool) {
	flags := 0
	if armed {
		flags = unix.O_ASYNC
	}
	_, _ = unix.FcntlInt(reader.Fd(), unix.F_SETFL, flags)
}

// allowTracing lets a process without CAP_SYS_PTRACE trace this one, and returns the ID of the calling thread. The app,
// from which the memory of this process is otherwise hidden, does not run yet.
func allowTracing() (thread int) {
	_ = unix.Prctl(unix.PR_SET_DUMPABLE, 1, 0, 0, 0)
	_ = unix.Prctl(unix.PR_SET_PTRACER, unix.PR_SET_PTRACER_ANY, 0, 0, 0) // It fails on a kernel without Yama.
	return unix.Gettid()
}

// forbidTracing takes back what would outlast execve(2) of allowTracing. A tracer that is attached stays.
func forbidTracing() { _ = unix.Prctl(unix.PR_SET_PTRACER, 0, 0, 0, 0) }

// watchExit traces a thread of PID 1, and sends the exit code when PID 1 begins to exit. PID 1 then stays stopped until
// this process exits. Nothing else would give time for the last output, because the exit of PID 1 kills all processes
// at once. Nothing is sent if the thread is 0, or if the system does not permit tracing.
func watchExit(thread int) <-chan int {
	exit := make(chan int, 1)
	if thread == 0 {
		return exit
	}
	tried := make(chan struct{})
	go func() {
		runtime.LockOSThread() // The tracer is a thread, not a process.
		err := ptrace(unix.PTRACE_SEIZE, thread, unix.PTRACE_O_TRACEEXIT)
		close(tried)
		if err != nil {
			return
		}
		if status, exits := traceUntilExit(); exits {
			exit <- child.ExitCode(status)
			select {} // The end of this thread would let PID 1 go on.
		}
	}()
	<-tried
	return exit
}

// traceUntilExit lets the traced thread behave as if it were not traced, until it exits; see ptrace(2).
func traceUntilExit() (exit syscall.WaitStatus, exits bool) {
	for {
		// The ID of the thread changes to 1 when it calls execve(2). WNOTHREAD leaves the sidecar to its own waiter.
		var status syscall.WaitStatus
		thread, err := syscall.Wait4(-1, &status, unix.WALL|unix.WNOTHREAD, nil)
		if err == syscall.EINTR {
			continue
		}
		if err != nil || !status.Stopped() {
			return 0, false
		}
		event := int(status >> 16)
		switch {
		case event == unix.PTRACE_EVENT_EXIT:
			message, err := unix.PtraceGetEventMsg(thread)
			return syscall.WaitStatus(message), err == nil
		case event != unix.PTRACE_EVENT_STOP: // A signal is being delivered.
			_ = unix.PtraceCont(thread, int(status.StopSignal()))
		case status.StopSignal() == syscall.SIGTRAP: // SIGCONT has arrived.
			_ = unix.PtraceCont(thread, 0)
		default: // SIGSTOP has taken effect.
			_ = ptrace(unix.PTRACE_LISTEN, thread, 0)
		}
	}
}

func ptrace(request, thread int, data uintptr) error {
	_, _, errno := unix.Syscall6(unix.SYS_PTRACE, uintptr(request), uintptr(thread), 0, data, 0, 0)
	if errno != 0 {
		return errno
	}
	return nil
}
