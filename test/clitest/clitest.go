// Package clitest runs commands of the waypoint command line in tests: against a fake cluster with canned replies, and
// with a fake terminal, clock and signals. It must not know any particular command.
package clitest

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/command/cli"
	"waypoint/runner"
	"waypoint/test/must"
)

// Terminal is a fake cli.Terminal behind the streams that are in Streams.
type Terminal struct {
	Streams       map[any]bool
	Secret        string
	Rows, Columns int

	mu  sync.Mutex
	raw int
}

// RawMode returns how often the terminal was put into raw mode and not restored.
func (f *Terminal) RawMode() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.raw
}

// Is implements cli.Terminal.
func (f *Terminal) Is(stream any) bool { return f.Streams[stream] }

// Size implements cli.Terminal.
func (f *Terminal) Size(stream any) (int, int, error) {
	if !f.Streams[stream] {
		return 0, 0, errors.New("not a terminal")
	}
	return f.Rows, f.Columns, nil
}

// Raw implements cli.Terminal.
func (f *Terminal) Raw(any) (func(), error) {
	f.add(1)
	return func() { f.add(-1) }, nil
}

// ReadSecret implements cli.Terminal.
func (f *Terminal) ReadSecret(any) (string, error) { return f.Secret, nil }

func (f *Terminal) add(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.raw += n
}

// Buffer is a buffer for concurrent use.
type Buffer struct {
	mu    sync.Mutex
	b     bytes.Buffer
	Wrote chan struct{} // receives one value per write, unless nil
}

// Write implements io.Writer.
func (b *Buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	n, err := b.b.Write(p)
	if b.Wrote != nil {
		b.Wrote <- struct{}{}
	}
	return n, err
}

func (b *Buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}

// Fixture is a cli.Env with fakes, and what a test needs to control and observe them.
type Fixture struct {
	*cli.Env
	T          *testing.T
	Cluster    *Cluster
	TTY        *Terminal
	Out, Err   *Buffer
	Interrupts chan os.Signal
	Hangups    chan os.Signal // SIGHUP only
	Exited     chan int
	Targets    []cli.Target // of all connections so far

	main Main
}

// Main runs a command line and returns its exit code, like command.Main.
type Main func(ctx context.Context, env *cli.Env, args []string) int

// Now is the current time in tests.
var Now = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// Ago returns the time d before Now.
func Ago(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(Now.Add(-d)) }

// New returns a fixture that runs command lines with main, which may be nil if the test runs none.
func New(t *testing.T, main Main) *Fixture {
	t.Helper()
	w := &Fixture{
		T:          t,
		Cluster:    newFakeCluster(t),
		TTY:        &Terminal{Streams: map[any]bool{}, Rows: 40, Columns: 100},
		Out:        &Buffer{},
		Err:        &Buffer{},
		Interrupts: make(chan os.Signal),
		Hangups:    make(chan os.Signal),
		Exited:     make(chan int, 8),
		main:       main,
	}
	w.Env = &cli.Env{
		Stdin:    strings.NewReader(""),
		Stdout:   w.Out,
		Stderr:   w.Err,
		Terminal: w.TTY,
		Environ: []string{"XDG_CONFIG_HOME=" + t.TempDir(), "WAYPOINT_SERVER_ADDR=10.0.0.1:9701",
			"WAYPOINT_SERVER_CA=sha256:00", "WAYPOINT_SERVER_TOKEN=wp1_test"},
		Dir:  t.TempDir(),
		Now:  func() time.Time { return Now },
		Host: "here",
		Signals: func(sigs ...os.Signal) (<-chan os.Signal, func()) {
			if slices.Equal(sigs, []os.Signal{syscall.SIGHUP}) {
				return w.Hangups, func() {}
			}
			return w.Interrupts, func() {}
		},
		HideToken:  func() {},
		AdoptOwner: func(string) error { return nil },
		Exit:       func(code int) { w.Exited <- code },
		Dial: func(target cli.Target) (cli.Conn, error) {
			w.Targets = append(w.Targets, target)
			return fakeConn{w.Cluster}, nil
		},
		DialAsNode: func(string) (cli.Conn, error) { return fakeConn{w.Cluster}, nil },
	}
	return w
}

// Run runs a command line and returns its exit code and output. A test that looks at the output must check the code
// too, as Succeeds, Exits, Prints and Fails do.
func (w *Fixture) Run(args ...string) (code int, stdout, stderr string) {
	w.T.Helper()
	w.Out.b.Reset()
	w.Err.b.Reset()
	code = w.main(w.T.Context(), w.Env, args)
	return code, w.Out.String(), w.Err.String()
}

// Exits runs a command line that must exit with this code, and returns its output.
func (w *Fixture) Exits(code int, args ...string) (stdout, stderr string) {
	w.T.Helper()
	got, stdout, stderr := w.Run(args...)
	if got != code {
		w.T.Errorf("waypoint %s: exit code %d, want %d\n%s%s", strings.Join(args, " "), got, code, stdout, stderr)
	}
	return stdout, stderr
}

// Succeeds runs a command line that must succeed, and returns its output.
func (w *Fixture) Succeeds(args ...string) (stdout, stderr string) {
	w.T.Helper()
	return w.Exits(cli.ExitSuccess, args...)
}

// Prints runs a command line that must succeed and print exactly want.
func (w *Fixture) Prints(want string, args ...string) {
	w.T.Helper()
	code, stdout, stderr := w.Run(args...)
	if code != 0 {
		w.T.Fatalf("waypoint %s: exit code %d\n%s", strings.Join(args, " "), code, stderr)
	}
	if want = strings.TrimPrefix(want, "\n"); stdout != want {
		w.T.Errorf("waypoint %s printed:\n%s\nwant:\n%s", strings.Join(args, " "), stdout, want)
	}
}

// Fails runs a command line that must fail with this exit code and message.
func (w *Fixture) Fails(code int, says string, args ...string) {
	w.T.Helper()
	got, stdout, stderr := w.Run(args...)
	if got != code || !strings.HasPrefix(stderr, "Error: ") || !strings.Contains(stderr, says) {
		w.T.Errorf("waypoint %s: exit code %d, want %d and %q\n%s%s",
			strings.Join(args, " "), got, code, says, stdout, stderr)
	}
}

// WriteProject writes a project file with these apps to the working directory.
func (w *Fixture) WriteProject(name string, apps ...string) {
	w.T.Helper()
	text := "project = \"" + name + "\"\n"
	for _, app := range apps {
		text += "app \"" + app + "\" {\n  deploy {\n    use \"noop\" {}\n  }\n}\n"
	}
	w.WriteFile("waypoint.hcl", text)
}

// WriteFile writes a file to the working directory, and returns its path.
func (w *Fixture) WriteFile(name, text string) string {
	w.T.Helper()
	path := filepath.Join(w.Dir, name)
	must.NoError(w.T, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// Runner is attached as soon as it runs.
type Runner struct {
	attached chan struct{}
	Ended    chan struct{}
	Err      error // result of Run; nil: run until the context ends
}

// NewRunner returns a fake runner. Commands use it after Install.
func NewRunner() *Runner {
	return &Runner{attached: make(chan struct{}), Ended: make(chan struct{})}
}

// Run implements cli.Runner.
func (r *Runner) Run(ctx context.Context) error {
	defer close(r.Ended)
	if r.Err != nil {
		return r.Err
	}
	close(r.attached)
	<-ctx.Done()
	return ctx.Err()
}

// ID implements cli.Runner.
func (r *Runner) ID() string { return "RUNNER" }

// Attached implements cli.Runner.
func (r *Runner) Attached() <-chan struct{} { return r.attached }

// Install makes the commands use this runner, and returns the configuration that they
// pass to it.
func (r *Runner) Install(w *Fixture) *runner.Config {
	got := &runner.Config{}
	w.NewRunner = func(_ cli.Target, cfg runner.Config) (cli.Runner, error) {
		*got = cfg
		r.attached, r.Ended = make(chan struct{}), make(chan struct{})
		return r, nil
	}
	return got
}
