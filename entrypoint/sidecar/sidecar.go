// Package sidecar lets an init system be PID 1 of a container while the entrypoint goes on beside it. Three processes
// of the entrypoint's program take part:
//
//   - PID 1 starts the monitor, waits for the configuration, and then replaces itself by the init system (Yield).
//   - The monitor keeps a sidecar running, and tells it when the init system ends (Monitor).
//   - The sidecar is connected to the cluster, and reads the init system's output (Join). It runs
//     entrypoint/child.runInit.
//
// The init system cannot get a PID namespace of its own instead, because that takes CAP_SYS_ADMIN.
//
// The package must not know what the sidecar does with the cluster.
package sidecar

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"syscall"

	"waypoint/api/entrypointpb"
	"waypoint/entrypoint/child"
)

// Sidecar is this process's view of PID 1. It implements child.Init.
type Sidecar struct {
	Handover
	Stdout, Stderr *os.File // the reading ends of the init system's output

	files *inherited
	ended chan int
}

// Join takes over what the monitor has given to this process.
func Join() (*Sidecar, error) {
	files := inherit()
	s := &Sidecar{Stdout: files[fileStdout], Stderr: files[fileStderr], files: files, ended: make(chan int, 1)}
	messages := json.NewDecoder(files[fileParent])
	if err := messages.Decode(&s.Handover); err != nil {
		return nil, fmt.Errorf("read the message of the monitor: %w", err)
	}
	go func() { // It ends with the process, or with the monitor.
		var code int
		if messages.Decode(&code) == nil {
			s.ended <- code
		}
	}()
	return s, nil
}

// Running returns what the init system was started with, or nil if PID 1 still waits.
func (s *Sidecar) Running() *child.InitStart {
	n, _, err := syscall.Recvfrom(int(s.files[fileInit].Fd()), make([]byte, 1), syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
	if n > 0 || err == syscall.EAGAIN {
		return nil
	}
	return s.record().started()
}

// Start asks PID 1 to become the init system, with a configuration that may be nil. If PID 1 has stopped waiting
// already, the result has another configuration.
func (s *Sidecar) Start(config *entrypointpb.Config) (*child.InitStart, error) {
	if running := s.Running(); running != nil {
		return running, nil
	}
	if err := s.record().offer(config); err != nil {
		return nil, err
	}
	// PID 1 answers only with an error number. A successful execve(2) closes its end of the socket.
	_, _ = s.files[fileInit].Write([]byte{requestStart})
	var answer [1]byte
	if _, err := io.ReadFull(s.files[fileInit], answer[:]); err == nil {
		return nil, syscall.Errno(answer[0])
	}
	return s.record().started(), nil
}

// Exit asks a PID 1 that still waits to exit with a code below 255.
func (s *Sidecar) Exit(code int) { _, _ = s.files[fileInit].Write([]byte{byte(code)}) }

// Signal sends a signal to PID 1.
func (s *Sidecar) Signal(sig syscall.Signal) { _ = syscall.Kill(1, sig) }

// Ended gets the exit code of the container, shortly before this process is killed.
func (s *Sidecar) Ended() <-chan int { return s.ended }

func (s *Sidecar) record() record { return record{s.files[fileRecord]} }
