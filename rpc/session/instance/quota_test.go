package instance_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"waypoint/api/entrypointpb"
	"waypoint/api/nodepb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/rpc/rpctest"
	"waypoint/test/sessiontest"
)

// fewInstances lets five instances of a deployment with one declared attach.
func fewInstances(c *sessiontest.Config) { c.SpareInstances = 1 }

func refused(t *testing.T, e *sessiontest.Entrypoint, want string) {
	t.Helper()
	if err := e.StreamError(); !errs.Is(err, errs.Exhausted) || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestADeploymentHasALimitOfInstances(t *testing.T) {
	f := rpctest.New(t)
	_, token := sessiontest.Deploy(f)
	_, other := sessiontest.Deploy(f)
	n := sessiontest.NewNode(t, f, fewInstances)
	conn := n.Server.Dial(token)
	var first *sessiontest.Entrypoint
	for range 5 {
		first = sessiontest.Attach(t, conn, &entrypointpb.Hello{})
		first.Welcome()
	}
	refused(t, sessiontest.Attach(t, conn, &entrypointpb.Hello{}),
		"5 instances of v1 of shop/web are attached to this node, and it takes no more while the deployment declares 1")
	sessiontest.Attach(t, conn, &entrypointpb.Hello{InstanceId: first.ID, Generation: 2}).Welcome()
	sessiontest.Attach(t, n.Server.Dial(other), &entrypointpb.Hello{}).Welcome()
}

func TestInstancesOfADeploymentCannotAttachTooOften(t *testing.T) {
	_, n, token := deployed(t, fewInstances)
	conn := n.Server.Dial(token)
	for range 10 {
		e := sessiontest.Attach(t, conn, &entrypointpb.Hello{})
		e.Welcome()
		e.Config()
		e.Goodbye(1)
	}
	refused(t, sessiontest.Attach(t, conn, &entrypointpb.Hello{}), "it takes 10 new ones in 10m0s while the deployment declares 1")
}

func TestInstancesCannotDropTheLogsOfOtherDeployments(t *testing.T) {
	f := rpctest.New(t)
	_, token := sessiontest.Deploy(f)
	_, other := sessiontest.Deploy(f)
	n := sessiontest.NewNode(t, f, func(c *sessiontest.Config) { c.LogBudget = 100_000 })
	var victims []*sessiontest.Entrypoint
	for range 2 {
		e := joined(t, n, other)
		e.Config()
		e.Logs(1, 150)
		e.Sync()
		victims = append(victims, e)
	}
	victims[0].Goodbye(1)
	for range 10 {
		e := joined(t, n, token)
		e.Config()
		e.Logs(1, 500)
		e.Sync()
	}
	for i, e := range victims {
		if seqs, gaps, _ := readLogs(t, n, &nodepb.LogsRequest{InstanceId: e.ID}); len(seqs) != 150 || gaps != 0 {
			t.Errorf("instance %d has %d lines, and lost %d", i, len(seqs), gaps)
		}
	}
}

// deafStream is the stream of an instance that sends pings and reads nothing.
type deafStream struct {
	ctx   context.Context
	hello *entrypointpb.Up
}

func (s *deafStream) Send(*entrypointpb.Down) error {
	<-s.ctx.Done()
	return s.ctx.Err()
}

func (s *deafStream) Recv() (*entrypointpb.Up, error) {
	if up := s.hello; up != nil {
		s.hello = nil
		return up, nil
	}
	select {
	case <-time.After(time.Millisecond):
		return &entrypointpb.Up{Kind: &entrypointpb.Up_Ping{Ping: true}}, nil
	case <-s.ctx.Done():
		return nil, s.ctx.Err()
	}
}

func TestAnInstanceThatDoesNotReadIsDisconnected(t *testing.T) {
	f := rpctest.New(t)
	deployment, _ := sessiontest.Deploy(f)
	n := sessiontest.NewNode(t, f, func(c *sessiontest.Config) { c.IdleTimeout = 50 * time.Millisecond })
	ctx, end := context.WithCancelCause(t.Context())
	stuck := time.AfterFunc(patience, func() { end(context.DeadlineExceeded) })
	defer stuck.Stop()
	hello := &entrypointpb.Up{Kind: &entrypointpb.Up_Hello{Hello: &entrypointpb.Hello{InstanceId: ids.New(), Generation: 1}}}
	if err := n.Attach(ctx, end, &deafStream{ctx, hello}, deployment); !errs.Is(err, errs.Unavailable) {
		t.Errorf("the stream ended with %v", err)
	}
}
