package schedules

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"waypoint/api/commandpb"
	"waypoint/api/execpb"
	"waypoint/api/schedulepb"
	"waypoint/internal/window"
)

// client is the exec.Client for one connection of an execution.
type client struct {
	*execution
	ctx     context.Context
	start   bool            // it starts the command
	closing <-chan struct{} // nil once Recv has asked the command to end
	closed  atomic.Bool     // likewise, for Send
}

// Recv returns the next message for the instance. That forgets the exit code only when the state has it.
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
		c.output.add(0, out.GetOffset(), kind.Stdout)
	case *execpb.Output_Stderr:
		c.output.add(1, out.GetOffset(), kind.Stderr)
	case *execpb.Output_Exit:
		c.end(c.exited(kind.Exit.GetCode(), c.closed.Load()))
	case *execpb.Output_Refused:
		if c.start {
			c.end(&commandpb.ScheduleReport{State: schedulepb.State_STATE_FAILED, Reason: kind.Refused.GetMessage()})
		} else {
			c.end(&commandpb.ScheduleReport{State: schedulepb.State_STATE_LOST, Reason: "its instance lost its server, and no longer has the command"})
		}
	}
	return nil
}

// unacked is how many bytes of each stream the instance keeps at least, so that the next node gets the end of the output
// that is not in the state yet.
const unacked = 2 * schedulepb.MaxOutput

// output is the end of a command's output. Its arrays have standard output and standard error.
type output struct {
	ackDue chan struct{} // one slot

	mu              sync.Mutex
	tail            []byte
	received, acked [2]uint64
}

func newOutput(saved *schedulepb.Output) *output {
	received := [2]uint64{saved.GetStdout(), saved.GetStderr()}
	return &output{ackDue: make(chan struct{}, 1), tail: slices.Clone(saved.GetTail()), received: received, acked: received}
}

// add adds what is new of data.
func (o *output) add(stream int, offset uint64, data []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if offset > o.received[stream] { // an earlier node got the rest
		o.tail, o.received[stream] = nil, offset
	}
	data = data[min(o.received[stream]-offset, uint64(len(data))):]
	o.received[stream] += uint64(len(data))
	o.tail = append(o.tail, data...)
	o.tail = o.tail[max(0, len(o.tail)-schedulepb.MaxOutput):]
	if o.received[stream]-o.acked[stream] >= unacked+window.AckInterval {
		o.acked[stream] = o.received[stream] - unacked
		select {
		case o.ackDue <- struct{}{}:
		default:
		}
	}
}

func (o *output) ack() *execpb.Ack {
	o.mu.Lock()
	defer o.mu.Unlock()
	return &execpb.Ack{Stdout: o.acked[0], Stderr: o.acked[1]}
}

func (o *output) resume() *execpb.Resume {
	o.mu.Lock()
	defer o.mu.Unlock()
	return &execpb.Resume{Stdout: o.received[0], Stderr: o.received[1], Skip: true}
}

// kept returns a copy for the state.
func (o *output) kept() *schedulepb.Output {
	o.mu.Lock()
	defer o.mu.Unlock()
	return &schedulepb.Output{Tail: slices.Clone(o.tail), Stdout: o.received[0], Stderr: o.received[1]}
}
