package cli

import (
	"cmp"
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"

	"waypoint/agent"
	"waypoint/command/output"
	"waypoint/internal/environ"
	"waypoint/internal/fileowner"
	"waypoint/runner"
)

// Env is everything outside the process that a command may use. Tests replace it.
type Env struct {
	Stdin    io.Reader
	Stdout   io.Writer
	Stderr   io.Writer
	Terminal Terminal
	Environ  []string // "NAME=value"
	Dir      string   // the working directory, absolute
	Now      func() time.Time

	Host string // the name of this machine, as its runners report it
	// Signals delivers the given signals until stop is called.
	Signals func(sigs ...os.Signal) (signals <-chan os.Signal, stop func())
	// SlowCall is how long a call may take before a terminal shows what the call is waiting for. With 0, it never does.
	SlowCall time.Duration
	// Exit exits the process immediately.
	Exit func(code int)
	// HideToken hides WAYPOINT_SERVER_TOKEN from the processes that this process starts. It overwrites the variable in
	// place, so a token that was read from Environ must be copied first.
	HideToken func()
	// AdoptOwner makes the files that this process creates belong to the owner of dir, if the process runs as root.
	AdoptOwner func(dir string) error
	// OpenBrowser opens a URL in the user's browser.
	OpenBrowser func(ctx context.Context, url string) error

	// Dial connects to a cluster. It does not wait for the connection.
	Dial func(Target) (Conn, error)
	// DialAsNode connects to the node with this data directory, using that
	// node's own certificate.
	DialAsNode func(dataDir string) (Conn, error)
	// NewRunner creates a runner with its own connection; cfg.Client is ignored.
	NewRunner func(t Target, cfg runner.Config) (Runner, error)
	// NewNode creates a server node.
	NewNode func(context.Context, agent.Config, hclog.Logger) (Node, error)
}

// Conn is a connection to a cluster.
type Conn interface {
	grpc.ClientConnInterface
	// Current is the address of the node in use, "" if there is none.
	Current() string
	// Avoid makes later calls prefer nodes other than addr.
	Avoid(addr string)
	Close() error
}

// Runner is what the commands need of a runner.
type Runner interface {
	Run(ctx context.Context) error
	ID() string
	Attached() <-chan struct{}
}

// Node is what "server run" needs of a node.
type Node interface {
	Run(ctx context.Context) error
	Ready() <-chan struct{}
	Check(ctx context.Context) error
	Info() agent.Info
}

// Terminal gives access to the terminal behind the standard streams.
type Terminal interface {
	// Is reports whether a stream is a terminal.
	Is(stream any) bool
	// Size returns the size of the terminal behind a stream.
	Size(stream any) (rows, columns int, err error)
	// Raw puts the terminal behind a stream into raw mode until restore is called.
	Raw(stream any) (restore func(), err error)
	// ReadSecret reads a line from the terminal behind a stream without echo.
	ReadSecret(stream any) (string, error)
}

// NewEnv returns the environment of this process.
func NewEnv() (*Env, error) {
	dir, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	host, err := os.Hostname()
	if err != nil {
		host = "unknown" // Package runner falls back to this name too.
	}
	return &Env{
		Host:        host,
		Stdin:       os.Stdin,
		Stdout:      os.Stdout,
		Stderr:      os.Stderr,
		Terminal:    realTerminal{},
		Environ:     os.Environ(),
		Dir:         dir,
		Now:         time.Now,
		Signals:     notify,
		SlowCall:    slowCall,
		Exit:        os.Exit,
		HideToken:   func() { environ.Hide("WAYPOINT_SERVER_TOKEN") },
		AdoptOwner:  fileowner.Adopt,
		OpenBrowser: openBrowser,
		Dial:        dial,
		DialAsNode:  dialAsNode,
		NewRunner:   newRunner,
		NewNode:     newNode,
	}, nil
}

// Getenv returns the value of an environment variable, "" if it is not set.
func (e *Env) Getenv(name string) string {
	for i := len(e.Environ) - 1; i >= 0; i-- {
		if value, ok := strings.CutPrefix(e.Environ[i], name+"="); ok {
			return value
		}
	}
	return ""
}

// Style returns the style for w: colors if it is a terminal, unless the user has
// disabled them (no-color.org).
func (e *Env) Style(w io.Writer) output.Style {
	disabled := e.Getenv("NO_COLOR") != "" || e.Getenv("TERM") == "dumb"
	return output.Style{On: !disabled && e.Terminal.Is(w)}
}

// Path makes a path that the user has given absolute.
func (e *Env) Path(path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(e.Dir, path)
}

// EntrypointBinary returns the path of waypoint-entrypoint: fromFlag, or else WAYPOINT_ENTRYPOINT_BINARY. If both are
// empty it returns "", and the runner searches for the program.
func (e *Env) EntrypointBinary(fromFlag string) string {
	path := cmp.Or(fromFlag, e.Getenv("WAYPOINT_ENTRYPOINT_BINARY"))
	if path == "" {
		return ""
	}
	return e.Path(path)
}
