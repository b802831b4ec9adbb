package sidecar

import (
	"encoding/json"
	"fmt"
	"os"
	"syscall"
	"time"

	"waypoint/entrypoint/child"
	"waypoint/entrypoint/proc"
)

// The first argument of the program says which process it is. The command of the container follows.
const (
	ArgMonitor = "--init-monitor"
	ArgSidecar = "--init-sidecar"
)

// requestStart is the byte with which the sidecar asks PID 1 to become the init system. Any other byte is an exit code.
const requestStart = 255

// Handover is what the monitor and each sidecar read from their parent when they start. It does not go through the
// environment, where the app could read the token.
type Handover struct {
	Token   string
	Started time.Time // when PID 1 started
	Thread  int       // the thread of PID 1 that becomes the init system; 0 if it must not be traced
}

// These are the files that the monitor and the sidecar have after their standard streams.
const (
	fileParent        = iota // a socket to the parent
	fileInit                 // a socket to PID 1, until that has become the init system
	fileRecord               // see record
	fileStdout               // the reading end of the init system's standard output
	fileStderr               // and of its standard error
	fileLifeline             // the writing end of the lifeline; see first.redirect
	fileLifelineWatch        // its reading end
	fileCount
)

const firstInherited = 3 // the descriptor of fileParent

// inherited has these files.
type inherited [fileCount]*os.File

// inherit returns the files of this process, and keeps them from the commands that it starts.
func inherit() *inherited {
	var files inherited
	for i := range files {
		syscall.CloseOnExec(firstInherited + i)
		files[i] = os.NewFile(uintptr(firstInherited+i), "inherited")
	}
	return &files
}

// spawn starts this program again in a session of its own, and returns the process and the socket to it.
func spawn(role string, argv []string, files inherited, handover Handover) (pid int, socket *os.File, err error) {
	program, err := os.Executable()
	if err != nil {
		return 0, nil, fmt.Errorf("find the entrypoint's program: %w", err)
	}
	socket, files[fileParent], err = socketPair()
	if err != nil {
		return 0, nil, err
	}
	defer files[fileParent].Close()
	pid, err = child.StartProcess(program, append([]string{proc.HelperName, role}, argv...), &os.ProcAttr{
		Env:   os.Environ(),
		Files: append([]*os.File{os.Stdin, os.Stdout, os.Stderr}, files[:]...),
		Sys:   &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		socket.Close()
		return 0, nil, err
	}
	_ = json.NewEncoder(socket).Encode(handover) // Without it the process exits, which the caller notices.
	return pid, socket, nil
}

// socketPair returns two connected sockets. No other goroutine may start a process meanwhile.
func socketPair() (a, b *os.File, err error) {
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	syscall.CloseOnExec(ends[0])
	syscall.CloseOnExec(ends[1])
	return os.NewFile(uintptr(ends[0]), "socket"), os.NewFile(uintptr(ends[1]), "socket"), nil
}
