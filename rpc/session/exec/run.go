package exec

import (
	"context"
	"sync/atomic"
	"time"

	"waypoint/api/execpb"
	"waypoint/internal/ids"
)

// Commands runs commands on the cluster's own behalf, such as health checks.
type Commands struct{ Sessions *Sessions }

// maxOutput is how many bytes of each output a Result has.
const maxOutput = 1 << 10

// Result is how a command has ended.
type Result struct {
	Refused  string // why the command was not started; empty if it was started
	Late     bool   // the command was killed because it took too long
	ExitCode int32
	Stdout   string // the first KiB of standard output
	Stderr   string // the first KiB of standard error
}

// Run runs a command in an instance that is attached here. It records nothing.
// An error means that the result is not known.
func (c Commands) Run(ctx context.Context, instanceID string, argv []string, limit time.Duration) (*Result, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timer := time.NewTimer(limit)
	defer timer.Stop()
	client := &resultClient{ctx: ctx, late: timer.C, acks: make(chan *execpb.Ack, 1)}
	open := &execpb.Open{SessionId: ids.New(), InstanceId: instanceID, Argv: argv}
	if _, err := c.Sessions.run(ctx, open, client, false); err != nil {
		return nil, err
	}
	client.result.Late = client.closed.Load() && client.result.ExitCode != 0
	return &client.result, nil
}

// Carry is Sessions.Exec without a record. If reached is false, the command has certainly not been started.
func (c Commands) Carry(ctx context.Context, open *execpb.Open, client Client) (reached bool, err error) {
	return c.Sessions.run(ctx, open, client, false)
}

// resultClient is a client that wants only the result.
type resultClient struct {
	ctx    context.Context
	late   <-chan time.Time
	closed atomic.Bool      // the session was closed because the command took too long
	acks   chan *execpb.Ack // holds the newest acknowledgment

	// These belong to Send.
	stdout, stderr uint64 // bytes received
	result         Result
}

// Recv returns the acknowledgment of the output, or a close when time is up.
func (c *resultClient) Recv() (*execpb.Input, error) {
	select {
	case ack := <-c.acks:
		return &execpb.Input{Kind: &execpb.Input_Ack{Ack: ack}}, nil
	case <-c.late:
		c.closed.Store(true)
		return &execpb.Input{Kind: &execpb.Input_Close{Close: true}}, nil
	case <-c.ctx.Done():
		return nil, context.Cause(c.ctx)
	}
}

// Send notes the result, and acknowledges all output.
func (c *resultClient) Send(out *execpb.Output) error {
	switch kind := out.GetKind().(type) {
	case *execpb.Output_Stdout:
		c.stdout = out.GetOffset() + uint64(len(kind.Stdout))
		room := maxOutput - len(c.result.Stdout)
		c.result.Stdout += string(kind.Stdout[:min(len(kind.Stdout), room)])
	case *execpb.Output_Stderr:
		c.stderr = out.GetOffset() + uint64(len(kind.Stderr))
		room := maxOutput - len(c.result.Stderr)
		c.result.Stderr += string(kind.Stderr[:min(len(kind.Stderr), room)])
	case *execpb.Output_Exit:
		c.result.ExitCode = kind.Exit.GetCode()
	case *execpb.Output_Refused:
		c.result.Refused = kind.Refused.GetMessage()
		return nil
	default:
		return nil
	}
	select {
	case <-c.acks:
	default:
	}
	c.acks <- &execpb.Ack{Stdout: c.stdout, Stderr: c.stderr, Exit: out.GetExit() != nil}
	return nil
}
