package logs

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/deploymentpb"
	"waypoint/api/logspb"
	"waypoint/api/nodepb"
	"waypoint/errs"
	"waypoint/internal/resume"
	"waypoint/internal/task"
)

const (
	// reasonHomeLost is the reason of a gap whose lines were lost with a node.
	reasonHomeLost = "their server has failed"
	// formerHomeWait bounds the time for reading, from a former home, the lines that the new
	// home may not have.
	formerHomeWait = time.Second
	retryMin       = 100 * time.Millisecond
	retryMax       = 2 * time.Second
)

// errMoved ends the reading at a home that is no longer the instance's.
var errMoved = errors.New("instance has another home")

// errInterrupted says that a stream from a node has ended while there may be more to read.
var errInterrupted = errors.New("the stream from the node has ended")

// instanceReader reads the lines of one instance, wherever its home is.
type instanceReader struct {
	cfg    Config
	id     string
	req    *logspb.StreamRequest
	follow bool
	events chan<- event

	after       uint64 // last seq seen
	hasAfter    bool
	tail        uint32
	lost        bool // a home was lost since the last line
	fromHistory bool // the instance's history has been sent

	mu    sync.Mutex
	row   *deploymentpb.Instance // nil once the state has forgotten the instance
	moved chan struct{}          // closed when row changes
}

// newInstanceReader returns a reader that begins where the caller wants it to; an
// instance that joins later is read from its first line on.
func newInstanceReader(
	cfg Config, row *deploymentpb.Instance, req *logspb.StreamRequest, first bool, events chan<- event,
) *instanceReader {
	r := &instanceReader{
		cfg:      cfg,
		id:       row.GetId(),
		row:      row,
		req:      req,
		follow:   req.GetFollow(),
		events:   events,
		tail:     req.GetTail(),
		hasAfter: !first,
		moved:    make(chan struct{}),
	}
	if after, ok := req.GetAfter()[r.id]; ok {
		r.after = after
		r.hasAfter = true
	}
	return r
}

// set updates the reader's copy of the instance's row.
func (r *instanceReader) set(row *deploymentpb.Instance) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.row == row {
		return
	}
	r.row = row
	close(r.moved)
	r.moved = make(chan struct{})
}

// current returns the instance's row, and a channel that is closed when the row
// changes. If the instance is attached to this node and that could not be
// recorded yet, it returns the row that will be recorded.
func (r *instanceReader) current() (*deploymentpb.Instance, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	here := r.cfg.Local.Row(r.id)
	if r.row != nil && here.GetGeneration() > r.row.GetGeneration() {
		return here, r.moved
	}
	return r.row, r.moved
}

// run reads until the instance has ended, or without follow until it has read
// all existing lines.
func (r *instanceReader) run(ctx context.Context) error {
	var row *deploymentpb.Instance
	var changed <-chan struct{}
	policy := resume.Policy{
		MinPause: retryMin,
		MaxPause: retryMax,
		Retry:    func(err error) bool { return errors.Is(err, errInterrupted) },
		Wake:     func() <-chan struct{} { return changed },
	}
	err := policy.Run(ctx, func(ctx context.Context, progress func()) error {
		row, changed = r.current()
		if row == nil {
			return r.emit(ctx, r.endBatch(r.lost, true))
		}
		ended, err := r.readWhile(ctx, row)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case ended:
			return nil
		case errors.Is(err, errMoved):
			r.readFormerHome(ctx, row)
			progress()
		case !r.follow:
			lost := err != nil && !r.forgotten(row, err)
			return r.emit(ctx, r.endBatch(lost, false))
		case row.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_EXITED:
			lost := err != nil && !r.forgotten(row, err)
			return r.emit(ctx, r.endBatch(lost, true))
		case err != nil:
			r.cfg.Logger.Debug("logs: home node does not answer",
				"instance", r.id, "node", row.GetNodeId(), "error", err)
			r.lost = true
		}
		return errInterrupted
	})
	return cmp.Or(context.Cause(ctx), err)
}

// forgotten reports whether the lines of an instance that is not attached are missing only because its home node no
// longer keeps them. A new reader needs no notice of these missing lines. Nor does a reader that has sent the lines
// from the history.
func (r *instanceReader) forgotten(row *deploymentpb.Instance, err error) bool {
	if r.fromHistory && row.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_EXITED {
		return true
	}
	needsNoNotice := !r.hasAfter || r.fromHistory
	attached := row.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
	return errs.Is(err, errs.NotFound) && needsNoNotice && !attached
}

// endBatch returns a batch without lines: with a gap of unknown size if lost.
func (r *instanceReader) endBatch(lost, ended bool) *logspb.Batch {
	b := &logspb.Batch{InstanceId: r.id, Ended: ended}
	if lost {
		b.Gap = &logspb.Gap{Reason: reasonHomeLost}
	}
	return b
}

// readWhile reads at the home node in row. It returns errMoved when the instance
// gets another home.
func (r *instanceReader) readWhile(ctx context.Context, row *deploymentpb.Instance) (ended bool, err error) {
	if !r.follow {
		return r.read(ctx, row, false)
	}
	reading, cancel := context.WithCancelCause(ctx)
	var watching task.WaitGroup
	watching.Go(func() {
		for {
			now, changed := r.current()
			if !sameHome(now, row) {
				cancel(errMoved)
				return
			}
			select {
			case <-changed:
			case <-reading.Done():
				return
			}
		}
	})
	ended, err = r.read(reading, row, true)
	cancel(nil)
	watching.Wait()
	if !ended && errors.Is(context.Cause(reading), errMoved) {
		return false, errMoved
	}
	return ended, err
}

func sameHome(a, b *deploymentpb.Instance) bool {
	return a.GetNodeId() == b.GetNodeId() && a.GetNodeBoot() == b.GetNodeBoot()
}

// readFormerHome reads the remaining lines from a former home, because the instance's own ring
// may have dropped them before it attached to the new home.
func (r *instanceReader) readFormerHome(ctx context.Context, row *deploymentpb.Instance) {
	bounded, cancel := context.WithTimeout(ctx, formerHomeWait)
	defer cancel()
	if _, err := r.read(bounded, row, false); err != nil {
		r.lost = true
	}
}

// read reads at one home node. It returns true if the node has reported that the instance
// has ended.
func (r *instanceReader) read(ctx context.Context, row *deploymentpb.Instance, follow bool) (ended bool, err error) {
	req := &nodepb.LogsRequest{
		InstanceId: r.id,
		After:      r.after,
		HasAfter:   r.hasAfter,
		Tail:       r.tail,
		Since:      sinceOf(r.req),
		Follow:     follow,
	}
	take := func(response *nodepb.LogsResponse) error {
		if response.GetBatch() == nil {
			return nil
		}
		ended = ended || response.GetBatch().GetEnded()
		return r.emit(ctx, response.GetBatch())
	}
	err = r.cfg.read(ctx, row.GetNodeId(), r.cfg.Local, req, take)
	return ended, err
}

// read reads the lines that a node holds. If the node is this node, it reads them from here.
func (c Config) read(
	ctx context.Context, nodeID string, here Lines, req *nodepb.LogsRequest, take func(*nodepb.LogsResponse) error,
) error {
	if nodeID == c.NodeID {
		return here.Logs(ctx, req, take)
	}
	conn, err := c.Peer(nodeID)
	if err != nil {
		return err
	}
	return readPeer(ctx, conn, req, take)
}

func readPeer(
	ctx context.Context, conn grpc.ClientConnInterface, req *nodepb.LogsRequest, take func(*nodepb.LogsResponse) error,
) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := nodepb.NewNodeServiceClient(conn).Logs(ctx, req)
	if err != nil {
		return errs.FromStatus(err)
	}
	for {
		response, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return errs.FromStatus(err)
		}
		if err := take(response); err != nil {
			return err
		}
	}
}

// emit sends a batch to the output and then advances the reader's position. A
// batch that the output does not accept, because the instance has moved in the
// meantime, is read again.
func (r *instanceReader) emit(ctx context.Context, b *logspb.Batch) error {
	if b.GetGap() == nil && len(b.GetLines()) == 0 && !b.GetEnded() {
		return nil
	}
	if gap := b.GetGap(); gap != nil && r.lost {
		gap.Reason = reasonHomeLost
	}
	lines := b.GetLines()
	if len(r.req.GetSources()) > 0 {
		unwanted := func(l *logspb.Line) bool { return !wants(r.req, l.GetSource()) }
		b.Lines = slices.DeleteFunc(slices.Clone(lines), unwanted)
	}
	if err := emit(ctx, r.events, event{batch: b}); err != nil {
		return err
	}
	r.after += b.GetGap().GetLines()
	if n := len(lines); n > 0 {
		r.after = lines[n-1].GetSeq()
		r.hasAfter = true
		r.lost = false
	}
	return nil
}
