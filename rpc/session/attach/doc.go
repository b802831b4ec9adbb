// Package attach has what the registries of attached processes share: streams
// that end with the node, sending without blocking the caller, moving streams to
// other nodes before a shutdown, and retrying writes to the replicated state
// until the cluster has answered.
//
// It must not know what is attached, gRPC servers, Raft or other nodes.
//
// If the record of one instance or runner cannot be written, Recorder does not delay the records of the others.
package attach

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
)

// Node is what registries need to know of the node that they run on.
type Node struct {
	ID      string
	Addr    string // advertised host:port
	BootID  string
	Store   *state.Store
	Applier Applier
	// Servers returns the addresses of all members of the cluster. OtherServers
	// leaves out this node.
	Servers      func() []string
	OtherServers func() []string
	// CutOff returns a channel that is closed while this node is cut off from the
	// cluster. Default: it never is.
	CutOff func() <-chan struct{}
	// Now is the cluster's time, which decides how old a request is. Default:
	// time.Now.
	Now    func() time.Time
	Logger hclog.Logger // default: none
}

// Applier applies commands to the replicated state.
type Applier interface {
	Apply(ctx context.Context, cmd *commandpb.Command) (*commandpb.Result, error)
}

// WithDefaults fills in what is not set.
func (n Node) WithDefaults() Node {
	if n.Now == nil {
		n.Now = time.Now
	}
	if n.Logger == nil {
		n.Logger = hclog.NewNullLogger()
	}
	return n
}

// ErrGoodbye ends the stream of a process that has announced its exit.
var ErrGoodbye = errors.New("the process exits")

// ErrShutdown returns the error of streams that end because the node does.
func ErrShutdown() error {
	return errs.New(errs.Unavailable, "this node is shutting down: connect to another one")
}

// ErrPanic returns the error of streams that end because of a defect.
func ErrPanic() error {
	return errs.New(errs.Internal, "this node has ended the stream because of a defect: see its log")
}

const ulidLen = 26

// CheckHello refuses an id that is not a ULID, and a missing generation.
func CheckHello(what, id string, generation uint64) error {
	if _, err := ids.Time(id); err != nil || len(id) != ulidLen || generation == 0 {
		return errs.New(errs.Invalid, "attach %s: id %q or generation %d is malformed", what, id, generation)
	}
	return nil
}

// MaxName bounds the names that processes report about themselves, in bytes.
const MaxName = 255
