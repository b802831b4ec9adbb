//go:build amd64 || arm64

package child

import (
	"bytes"
	"io"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// onSignal is a signal handler that bypasses the Go runtime: it writes the
// signal's number to wake. See signal_runtime_linux_*.s.
//
//lint:ignore U1000 the kernel calls it
func onSignal()

var onSignalAddr uintptr // the address of onSignal, which the assembly file sets

// wake is the descriptor that onSignal writes to. It is set once, before the
// handler is installed.
//
//lint:ignore U1000 the assembly reads it
var wake int32

// catchDirectly forwards directSignals to a channel with a handler of our own, and returns those signals.
func catchDirectly(to chan<- os.Signal) ([]syscall.Signal, error) {
	reader, writer, err := nonblockingPipe()
	if err != nil {
		return nil, err
	}
	wake = int32(writer)
	go forwardNumbers(reader, to)
	// Take flags, mask and restorer from one of the runtime's own handlers. The
	// handler is the first word of the kernel's struct.
	var action [4]uintptr
	if err := sigaction(syscall.SIGUSR1, nil, &action); err != nil {
		return nil, err
	}
	action[0] = onSignalAddr
	direct := directSignals()
	for _, sig := range direct {
		if err := sigaction(sig, &action, nil); err != nil {
			return nil, err
		}
	}
	return direct, nil
}

// directSignals returns the signals that onSignal handles. The Go runtime does not deliver SIGPROF and signal 34,
// which is glibc's SIGRTMIN: they would be lost, or kill the entrypoint and leave the child behind. The runtime
// does deliver the other real-time signals, but signal.Notify switches threads twice for each of them, which delays
// the child's start. Real-time signals that were blocked when the entrypoint started are still left to
// signal.Notify, because it unblocks them.
func directSignals() []syscall.Signal {
	direct := []syscall.Signal{syscall.SIGPROF, 34}
	var blocked unix.Sigset_t
	if unix.PthreadSigmask(unix.SIG_BLOCK, nil, &blocked) != nil {
		return direct
	}
	for sig := syscall.Signal(35); sig <= lastSignal; sig++ {
		if blocked.Val[0]&(1<<(sig-1)) == 0 {
			direct = append(direct, sig)
		}
	}
	return direct
}

// forwardNumbers passes on what onSignal writes. Like package signal, it merges a signal with the same one
// that is still pending, so that a burst leaves room for SIGTERM, and drops those that do not fit.
func forwardNumbers(from io.Reader, to chan<- os.Signal) {
	numbers := make([]byte, 4096)
	for {
		n, err := from.Read(numbers)
		if err != nil {
			return
		}
		for i, number := range numbers[:n] {
			if bytes.IndexByte(numbers[:i], number) >= 0 {
				continue
			}
			select {
			case to <- syscall.Signal(number):
			default:
			}
		}
	}
}

func nonblockingPipe() (reader *os.File, writer int, err error) {
	var ends [2]int
	if err := unix.Pipe2(ends[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		return nil, 0, os.NewSyscallError("pipe2", err)
	}
	return os.NewFile(uintptr(ends[0]), "signals"), ends[1], nil
}

func sigaction(sig syscall.Signal, action, before *[4]uintptr) error {
	const setBytes = 8 // the size of a signal set
	_, _, errno := unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(sig),
		uintptr(unsafe.Pointer(action)), uintptr(unsafe.Pointer(before)), setBytes, 0, 0)
	if errno != 0 {
		return os.NewSyscallError("rt_sigaction", errno)
	}
	return nil
}
