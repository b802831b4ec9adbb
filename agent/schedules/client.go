package schedules

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"waypoint/api/commandpb"
	"waypoint/api/execpb"
	"waypoint/api/schedulepb"
	"waypoint/internal/task"
	"waypoint/internal/window"
)

// client is the exec.Client for one connection of an execution.
type client struct {
	*execution
	ctx     context.Context
	start   bool            // this connection starts the command instead of resuming it
	closing <-chan struct{} // closed when the command is to end; nil once Recv has asked it to end
	closed  atomic.Bool     // Recv has asked the command to end; Send reads this from another goroutine
}

// Recv returns the next message for the instance. It acknowledges the exit code only after Raft has
// recorded the code, because the entrypoint then discards it.
func (c *client) Recv() (*execpb.Input, error) {
	select {
	case <-c.output.ackDue:
		return &execpb.Input{Kind: &execpb.Input_Ack{Ack: c.output.ack()}}, nil
	case <-c.closing:
		c.closing = nil
		c.closed.Store(true)
		return &execpb.Input{Kind: &execpb.Input_Close{Close: true}}, nil
	case <-c.recorded:
		return &execpb.Input{Kind: &execpb.Input_Ack{Ack: &execpb.Ack{Exit: true}}}, nil
	case <-c.ctx.Done():
		return nil, context.Cause(c.ctx)
	}
}

// Send takes a message of the instance.
func (c *client) Send(out *execpb.Output) error {
	switch kind := out.GetKind().(type) {
	case *execpb.Output_Stdout:
		c.output.add(stdout, out.GetOffset(), kind.Stdout)
	case *execpb.Output_Stderr:
		c.output.add(stderr, out.GetOffset(), kind.Stderr)
	case *execpb.Output_Exit:
		c.end(c.exited(kind.Exit.GetCode(), c.closed.Load()))
	case *execpb.Output_Refused:
		if c.start {
			c.end(&commandpb.ScheduleReport{State: schedulepb.State_STATE_FAILED, Reason: kind.Refused.GetMessage()})
		} else {
			c.end(&commandpb.ScheduleReport{
				State:  schedulepb.State_STATE_LOST,
				Reason: "its instance lost its server, and no longer has the command",
			})
		}
	}
	return nil
}

// unacked is how many bytes of each stream stay unacknowledged, so that the instance keeps them. If the
// instance moves, its next node then gets the end of the output that is not in the state yet.
const unacked = 2 * schedulepb.MaxOutput

// The streams of a command, as indexes into the arrays of output.
const (
	stdout = iota
	stderr
)

// output keeps the end of a command's output.
type output struct {
	ackDue chan struct{} // receives a value when acked has grown

	mu       sync.Mutex
	tail     []byte    // the last bytes of both streams together
	received [2]uint64 // the number of bytes received of each stream
	acked    [2]uint64 // the number of bytes of each stream that the instance may discard
}

func newOutput(saved *schedulepb.Output) *output {
	received := [2]uint64{stdout: saved.GetStdout(), stderr: saved.GetStderr()}
	return &output{
		ackDue:   make(chan struct{}, 1),
		tail:     slices.Clone(saved.GetTail()),
		received: received,
		acked:    received,
	}
}

// add appends the bytes of data that have not been received before. Data begins at offset in its stream.
func (o *output) add(stream int, offset uint64, data []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if offset > o.received[stream] {
		// An earlier node has acknowledged the bytes in between, so the tail would have a gap.
		o.tail = nil
		o.received[stream] = offset
	}
	data = data[min(o.received[stream]-offset, uint64(len(data))):]
	o.received[stream] += uint64(len(data))
	o.tail = append(o.tail, data...)
	o.tail = o.tail[max(0, len(o.tail)-schedulepb.MaxOutput):]
	if o.received[stream]-o.acked[stream] >= unacked+window.AckInterval {
		o.acked[stream] = o.received[stream] - unacked
		task.Wake(o.ackDue)
	}
}

func (o *output) ack() *execpb.Ack {
	o.mu.Lock()
	defer o.mu.Unlock()
	return &execpb.Ack{Stdout: o.acked[stdout], Stderr: o.acked[stderr]}
}

func (o *output) resume() *execpb.Resume {
	o.mu.Lock()
	defer o.mu.Unlock()
	return &execpb.Resume{Stdout: o.received[stdout], Stderr: o.received[stderr], Skip: true}
}

// kept returns a copy of the output, to be recorded in the state.
func (o *output) kept() *schedulepb.Output {
	o.mu.Lock()
	defer o.mu.Unlock()
	return &schedulepb.Output{Tail: slices.Clone(o.tail), Stdout: o.received[stdout], Stderr: o.received[stderr]}
}
