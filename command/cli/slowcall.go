package cli

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/clusterpb"
	"waypoint/client"
	"waypoint/internal/task"
)

const (
	slowCall           = 2 * time.Second
	leaderQueryTimeout = time.Second
)

// Connect dials a cluster. If standard error is a terminal, slow calls on the connection print what they are waiting
// for.
func (e *Env) Connect(t Target) (Conn, error) {
	cc, err := e.Dial(t)
	if err != nil || e.SlowCall == 0 || !e.Terminal.Is(e.Stderr) {
		return cc, err
	}
	return &slowCallConn{Conn: cc, env: e}, nil
}

// slowCallConn tells the user what a slow call is waiting for.
type slowCallConn struct {
	Conn
	env *Env
}

func (c *slowCallConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	waiting, done := context.WithCancel(ctx)
	explained := make(chan struct{})
	go func() {
		defer close(explained)
		c.explain(waiting)
	}()
	err := c.Conn.Invoke(ctx, method, args, reply, opts...)
	done()
	<-explained
	return err
}

func (c *slowCallConn) explain(ctx context.Context) {
	if task.Sleep(ctx, c.env.SlowCall) != nil {
		return
	}
	text := c.reason(ctx)
	if ctx.Err() == nil { // The call is still waiting.
		fmt.Fprintln(c.env.Stderr, c.env.Style(c.env.Stderr).Dim(text))
	}
}

// reason returns what a call is probably waiting for. To find out, it asks any server whether there is a leader.
func (c *slowCallConn) reason(ctx context.Context) string {
	queryCtx, cancel := context.WithTimeout(client.WithStale(ctx), leaderQueryTimeout)
	defer cancel()
	reply, err := clusterpb.NewClusterClient(c.Conn).Members(queryCtx, &clusterpb.MembersRequest{})
	if err != nil {
		return "no server is responding; retrying ..."
	}
	alive := 0
	for _, m := range reply.GetMembers() {
		if m.GetLeader() {
			return "waiting for a response ..."
		}
		if m.Responds() {
			alive++
		}
	}
	return fmt.Sprintf("waiting for a leader (%d of %d servers up) ...", alive, len(reply.GetMembers()))
}
