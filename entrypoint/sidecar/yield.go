package sidecar

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"waypoint/api/entrypointpb"
	"waypoint/entrypoint/child"
	"waypoint/internal/terminal"
)

// keptFrom is the lowest descriptor that the init system inherits besides its standard streams. The low numbers have
// meanings: /init of s6-overlay waits until it can read from descriptor 3.
const keptFrom = 200

// Config says how PID 1 becomes the init system.
type Config struct {
	Argv, Env  []string
	Token      string
	Started    time.Time
	ChoosePort bool // the init system gets a free port in PORT if it has none
	// Deadline is when the init system starts even without a word from the sidecar. It does not apply with
	// RequireConfig.
	Deadline      time.Time
	RequireConfig bool
	Stop          child.Stop
	// Restarted says that the platform starts the container again after it has ended.
	Restarted bool
	// Trace lets the monitor trace PID 1. A program that is traced gains no privileges by its setuid bit.
	Trace bool
}

// first is PID 1 before it has become the init system.
type first struct {
	cfg      Config
	socket   *os.File // to the sidecar
	record   record
	readers  []*os.File // the reading ends of the outputs and of the lifeline
	outputs  []*os.File // the writing ends for standard output and standard error
	lifeline *os.File   // the reading end
}

// Yield starts the monitor, and replaces this process, which must be PID 1, by the init system. If it returns, the
// process must exit with the code. The error says why, unless a signal or the sidecar has asked for the exit.
func Yield(cfg Config) (code int, err error) {
	runtime.LockOSThread() // The monitor traces a single thread.
	signals := child.CatchSignals()
	f := &first{cfg: cfg}
	if err := f.startMonitor(); err != nil {
		return f.startAlone(err)
	}
	requests := make(chan byte)
	go f.readRequests(requests) // It ends with the process.
	var deadline <-chan time.Time
	if !cfg.RequireConfig {
		deadline = time.After(time.Until(cfg.Deadline))
	}
	for {
		select {
		case sig := <-signals:
			if cfg.Stop.Ends(sig) || sig == syscall.SIGQUIT || sig == syscall.SIGHUP {
				return 128 + int(sig.(syscall.Signal)), nil
			}
		case <-deadline:
			f.redirect()
			return failure(f.exec(nil))
		case request, open := <-requests:
			if !open {
				return f.startAlone(errors.New("the monitor has exited"))
			}
			if request != requestStart {
				return int(request), nil
			}
			f.redirect()
			_, _ = f.socket.Write([]byte{byte(errnoOf(f.exec(f.record.offered())))})
		}
	}
}

// startMonitor makes the files that the three processes share, and starts the monitor.
func (f *first) startMonitor() (err error) {
	var files inherited
	if files[fileRecord], err = memoryFile(); err != nil {
		return err
	}
	f.record = record{files[fileRecord]}
	if f.socket, files[fileInit], err = socketPair(); err != nil {
		return err
	}
	defer files[fileInit].Close()
	if f.lifeline, files[fileLifeline], err = os.Pipe(); err != nil {
		return err
	}
	defer files[fileLifeline].Close()
	files[fileLifelineWatch] = f.lifeline
	f.readers = []*os.File{f.lifeline}
	for _, i := range []int{fileStdout, fileStderr} {
		reader, writer, err := outputPipe()
		if err != nil {
			return err
		}
		files[i] = reader
		f.readers = append(f.readers, reader)
		f.outputs = append(f.outputs, writer)
	}
	handover := Handover{Token: f.cfg.Token, Started: f.cfg.Started}
	if f.cfg.Trace {
		handover.Thread = allowTracing()
	}
	_, socket, err := spawn(ArgMonitor, f.cfg.Argv, files, handover)
	if err != nil {
		return err
	}
	return socket.Close()
}

func (f *first) readRequests(requests chan<- byte) {
	defer close(requests)
	for {
		var request [1]byte
		if _, err := io.ReadFull(f.socket, request[:]); err != nil {
			return
		}
		requests <- request[0]
	}
}

// redirect prepares the descriptors that the init system inherits. Its output goes to the pipes, except that a
// terminal stays a terminal.
//
// The init system also keeps the reading ends, so that no process gets SIGPIPE for its last words after a shutdown has
// killed the monitor and the sidecar. If those two are killed at another time, the pipes would fill up and block the
// app. The lifeline is for that case: when its last writer is gone, the kernel sends the stop signal to PID 1, and
// the platform starts the container again.
func (f *first) redirect() {
	for i, own := range []*os.File{os.Stdout, os.Stderr} {
		if !terminal.Is(own) {
			_ = unix.Dup2(int(f.outputs[i].Fd()), int(own.Fd()))
		}
	}
	for i, reader := range f.readers {
		_ = unix.Dup2(int(reader.Fd()), keptFrom+i)
	}
	if f.cfg.Restarted {
		addressLifeline(f.lifeline, f.cfg.Stop.Signal)
	}
}

// startAlone starts the init system although there will be no sidecar.
func (f *first) startAlone(cause error) (code int, err error) {
	if f.cfg.RequireConfig {
		return 1, fmt.Errorf("not starting the command, because %s is set and the sidecar cannot run: %w",
			child.EnvRequireConfig, cause)
	}
	fmt.Fprintln(os.Stderr, "waypoint-entrypoint: running the command without the cluster:", cause)
	return failure(f.exec(nil))
}

// exec replaces this process by the init system. It returns only if that has failed.
func (f *first) exec(config *entrypointpb.Config) error {
	start := child.InitStart{Config: config}
	env, _ := child.Environ(f.cfg.Env, config.GetVariables()) // The sidecar logs the invalid variables.
	if f.cfg.ChoosePort {
		env, start.Port = child.ChoosePort(env)
	}
	f.record.noteStart(start)
	forbidTracing()
	return Exec(f.cfg.Argv, env)
}

// Exec replaces this process by a command. It returns only if that has failed.
func Exec(argv, env []string) error {
	path, err := child.LookPath(env, argv[0])
	if err != nil {
		return err
	}
	return &fs.PathError{Op: "start", Path: path, Err: syscall.Exec(path, argv, env)}
}

// failure returns the results of Yield for an error of Exec.
func failure(err error) (int, error) { return child.ExitCodeOf(err), err }

// errnoOf returns the error number for an error of Exec.
func errnoOf(err error) syscall.Errno {
	errno := syscall.EACCES
	if !errors.As(err, &errno) && errors.Is(err, fs.ErrNotExist) {
		return syscall.ENOENT
	}
	return errno
}
