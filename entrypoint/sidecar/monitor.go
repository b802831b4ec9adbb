package sidecar

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"waypoint/entrypoint/child"
)

const (
	// restartPause is the shortest time between the starts of two sidecars.
	restartPause = time.Second
	// shutdownNotice is the time from a shutdown's TERM until the sidecar is told to leave. The KILL that follows comes
	// after 1 s from BusyBox, and after 3 s from s6-overlay.
	shutdownNotice = 400 * time.Millisecond
	// shutdownOver is the time after which a TERM has turned out not to be a shutdown, so that a sidecar starts again.
	shutdownOver = 10 * time.Second
	// exitDelay is how long the exit of PID 1 may wait for the sidecar's goodbye.
	exitDelay = 2 * time.Second
	// lastOutput is how long the exit of PID 1 waits for the monitor's own copying, if there is no sidecar.
	lastOutput = 50 * time.Millisecond

	// overlayExitCode is the file in which s6-overlay keeps the container's exit code before it kills all processes.
	overlayExitCode = "/run/s6-linux-init-container-results/exitcode"
)

// monitor keeps a sidecar running. Its fields belong to the loop in run.
type monitor struct {
	argv     []string
	files    *inherited
	handover Handover

	socket    *os.File         // to the sidecar; nil while there is none
	gone      chan struct{}    // one slot: the sidecar has exited
	next      <-chan time.Time // starts the next sidecar
	notBefore time.Time        // when the next sidecar may start
}

// Monitor is the process that Yield starts. It returns when PID 1 exits, if it lives to see that.
func Monitor(argv []string) error {
	m := &monitor{argv: argv, files: inherit(), gone: make(chan struct{}, 1)}
	if err := json.NewDecoder(m.files[fileParent]).Decode(&m.handover); err != nil {
		return fmt.Errorf("read the message of PID 1: %w", err)
	}
	m.run(child.CatchSignals(), watchExit(m.handover.Thread))
	return nil
}

// run starts sidecars until PID 1 exits. An init system ends in one of two ways. Either it sends TERM and later KILL
// to all processes, or it just exits, whereupon the kernel kills them.
func (m *monitor) run(signals <-chan os.Signal, exit <-chan int) {
	var notice <-chan time.Time
	m.startSidecar()
	for {
		select {
		case <-m.next:
			m.startSidecar()
		case <-m.gone:
			m.socket.Close()
			m.socket = nil
			m.pause()
		case sig := <-signals:
			if sig == syscall.SIGTERM && notice == nil {
				armLifeline(m.files[fileLifelineWatch], false)
				m.notBefore = time.Now().Add(shutdownOver)
				notice = time.After(shutdownNotice)
			}
		case <-notice:
			notice = nil
			m.announce(plannedExitCode())
		case code := <-exit:
			m.finish(code)
			return
		}
	}
}

func (m *monitor) startSidecar() {
	m.notBefore = time.Now().Add(restartPause)
	armLifeline(m.files[fileLifelineWatch], true)
	pid, socket, err := spawn(ArgSidecar, m.argv, *m.files, m.handover)
	if err != nil {
		fmt.Fprintln(os.Stderr, "waypoint-entrypoint: cannot start the sidecar, retrying:", err)
		m.pause()
		return
	}
	m.socket = socket
	go func() {
		for {
			if _, err := syscall.Wait4(pid, nil, 0, nil); err != syscall.EINTR {
				break
			}
		}
		m.gone <- struct{}{}
	}()
}

// pause schedules the next sidecar. Until then the monitor passes the output on, so that the app does not block.
func (m *monitor) pause() {
	m.next = time.After(time.Until(m.notBefore))
	m.copyOutput(m.notBefore)
}

func (m *monitor) copyOutput(until time.Time) {
	for from, to := range map[*os.File]*os.File{m.files[fileStdout]: os.Stdout, m.files[fileStderr]: os.Stderr} {
		if from.SetReadDeadline(until) == nil {
			go func() { _, _ = io.Copy(to, from) }() // It ends at the deadline.
		}
	}
}

// announce tells the sidecar that the container ends with an exit code.
func (m *monitor) announce(code int) {
	if m.socket != nil {
		_ = json.NewEncoder(m.socket).Encode(code) // The sidecar may just have exited.
	}
}

// finish gives the last output and the exit code time to leave the container. PID 1 waits meanwhile.
func (m *monitor) finish(code int) {
	if m.socket != nil {
		m.announce(code)
		select {
		case <-m.gone:
		case <-time.After(exitDelay):
			return
		}
	}
	m.copyOutput(time.Now().Add(lastOutput))
	<-time.After(lastOutput)
}

// plannedExitCode returns the code with which an init system that is shutting down will exit, or 0 if it does not say.
func plannedExitCode() int {
	text, _ := os.ReadFile(overlayExitCode)
	code, _ := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 8)
	return int(code)
}
