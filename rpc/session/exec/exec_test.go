package exec_test

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"waypoint/api/entrypointpb"
	"waypoint/api/execpb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/internal/window"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
	"waypoint/test/sessiontest"
)

const patience = 10 * time.Second

// testClient is the client of a session, in memory.
type testClient struct {
	ctx    context.Context
	in     chan *execpb.Input // closed: the client sends no more
	out    chan *execpb.Output
	leave  context.CancelFunc
	result chan error
}

// run starts a session.
func run(t *testing.T, n *sessiontest.Node, open *execpb.Open) *testClient {
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	s := &testClient{ctx: ctx, in: make(chan *execpb.Input), out: make(chan *execpb.Output), leave: cancel, result: make(chan error, 1)}
	go func() {
		err := n.Exec(ctx, open, s)
		cancel() // as a stream does when its handler returns
		s.result <- err
	}()
	return s
}

func (s *testClient) Send(out *execpb.Output) error {
	select {
	case s.out <- out:
		return nil
	case <-s.ctx.Done():
		return s.ctx.Err()
	}
}

func (s *testClient) Recv() (*execpb.Input, error) {
	select {
	case in, ok := <-s.in:
		if !ok {
			return nil, io.EOF
		}
		return in, nil
	case <-s.ctx.Done():
		return nil, s.ctx.Err()
	}
}

func (s *testClient) end(t *testing.T) error {
	t.Helper()
	select {
	case err := <-s.result:
		return err
	case <-time.After(wait.Scaled(patience)):
		t.Fatal("session did not end")
		return nil
	}
}

// exits receives the command's exit and acknowledges it.
func (s *testClient) exits(t *testing.T, code int32) {
	t.Helper()
	if out := <-s.out; out.GetExit() == nil || out.GetExit().GetCode() != code {
		t.Errorf("got %v, want exit code %d", out, code)
	}
	s.in <- exitAck()
}

func exitAck() *execpb.Input {
	return &execpb.Input{Kind: &execpb.Input_Ack{Ack: &execpb.Ack{Exit: true}}}
}

func openOf(instance string) *execpb.Open {
	return &execpb.Open{SessionId: ids.New(), InstanceId: instance, Argv: []string{"sh"}, Stdin: true, TokenId: "token-a", Subject: "alice"}
}

func attached(t *testing.T, change func(*sessiontest.Config)) (*rpctest.Fixture, *sessiontest.Node, *sessiontest.Entrypoint) {
	t.Helper()
	f := rpctest.New(t)
	_, token := sessiontest.Deploy(f)
	n := sessiontest.NewNode(t, f, change)
	return f, n, attach(t, n, token, ids.New(), 1)
}

func attach(t *testing.T, n *sessiontest.Node, token, id string, generation uint64) *sessiontest.Entrypoint {
	t.Helper()
	e := sessiontest.Attach(t, n.Server.Dial(token), &entrypointpb.Hello{InstanceId: id, Generation: generation})
	e.Welcome()
	e.Config()
	return e
}

func reply(t *testing.T, stream entrypointpb.Entrypoint_ExecClient, out *execpb.Output) {
	t.Helper()
	must.NoError(t, stream.Send(&entrypointpb.ExecUp{Output: out}))
}

func exit(code int32) *execpb.Output {
	return &execpb.Output{Kind: &execpb.Output_Exit{Exit: &execpb.Exit{Code: code}}}
}

func TestExecEndsWhenTheInstanceDisconnects(t *testing.T) {
	for confirmed, want := range map[bool]errs.Kind{false: errs.OutcomeUnknown, true: errs.Unavailable} {
		_, n, e := attached(t, nil)
		s := run(t, n, openOf(e.ID))
		if stream, _ := e.OpenExec(); confirmed {
			opened(t, stream, s)
		}
		n.Server.Stop()
		rpctest.WantError(t, s.end(t), want)
	}
}

func TestExecPassesCloseAndReportsTheExit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, n, e := attached(t, nil)
		s := run(t, n, openOf(e.ID))
		stream, _ := e.OpenExec()
		s.in <- &execpb.Input{Kind: &execpb.Input_Close{Close: true}}
		close(s.in) // it still reads
		if in, err := stream.Recv(); err != nil || !in.GetClose() {
			t.Fatalf("instance got %v, %v", in, err)
		}
		reply(t, stream, exit(137))
		if out := <-s.out; out.GetExit().GetCode() != 137 {
			t.Errorf("got %v", out)
		}
		if err := s.end(t); err != nil {
			t.Errorf("session ended with %v", err)
		}
		if _, err := stream.Recv(); !errors.Is(err, io.EOF) {
			t.Errorf("instance's stream ended with %v", err)
		}
	})
}

func TestExecWithoutInstanceOrAnswerFails(t *testing.T) {
	_, n, e := attached(t, func(c *sessiontest.Config) { c.ExecTimeout = 10 * time.Millisecond })
	if err := run(t, n, openOf(ids.New())).end(t); !errs.Is(err, errs.Unavailable) {
		t.Errorf("unknown instance: %v", err)
	}
	if err := run(t, n, openOf(e.ID)).end(t); !errs.Is(err, errs.Unavailable) {
		t.Errorf("silent instance: %v", err)
	}
	if err := run(t, n, &execpb.Open{SessionId: ids.New(), InstanceId: e.ID}).end(t); !errs.Is(err, errs.Invalid) {
		t.Errorf("no command: %v", err)
	}
}

func TestOnlyItsInstanceCanOpenASessionAndOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := rpctest.New(t)
		_, token := sessiontest.Deploy(f)
		_, foreign := sessiontest.Deploy(f)
		n := sessiontest.NewNode(t, f, nil)
		e := attach(t, n, token, ids.New(), 1)
		open := openOf(e.ID)
		s := run(t, n, open)
		order := e.Recv().GetExec()

		take := func(token string) (entrypointpb.Entrypoint_ExecClient, error) {
			stream, err := entrypointpb.NewEntrypointClient(n.Server.Dial(token)).Exec(t.Context())
			must.NoError(t, err)
			must.NoError(t, stream.Send(&entrypointpb.ExecUp{SessionId: order.GetSessionId(), InstanceId: e.ID}))
			_, err = stream.Recv()
			return stream, errs.FromStatus(err)
		}
		if _, err := take(foreign); !errs.Is(err, errs.NotFound) {
			t.Errorf("another deployment: %v", err)
		}
		stream, err := take(token)
		must.NoError(t, err)
		if _, err := take(token); !errs.Is(err, errs.Conflict) {
			t.Errorf("second time: %v", err)
		}
		if err := run(t, n, open).end(t); !errs.Is(err, errs.AlreadyExists) {
			t.Errorf("same session id: %v", err)
		}
		refused := &execpb.Output{Kind: &execpb.Output_Refused{Refused: errs.ToProto(errs.New(errs.NotFound, "no such program"))}}
		reply(t, stream, refused)
		if out := <-s.out; out.GetRefused().GetMessage() != "no such program" {
			t.Errorf("got %v", out)
		}
		if err := s.end(t); err != nil {
			t.Errorf("session ended with %v", err)
		}
	})
}

func TestSlowReaderOfOneSessionDoesNotBlockOthers(t *testing.T) {
	_, n, e := attached(t, nil)
	slow := run(t, n, openOf(e.ID))
	slowStream, _ := e.OpenExec()
	flooding := make(chan struct{})
	go func() {
		defer close(flooding)
		data := make([]byte, 31<<10)
		for range 64 { // far beyond every window; nobody reads
			if slowStream.Send(&entrypointpb.ExecUp{Output: &execpb.Output{Kind: &execpb.Output_Stdout{Stdout: data}}}) != nil {
				return
			}
		}
	}()
	quick := run(t, n, openOf(e.ID))
	stream, _ := e.OpenExec()
	reply(t, stream, exit(0))
	quick.exits(t, 0)
	if err := quick.end(t); err != nil {
		t.Errorf("quick session ended with %v", err)
	}
	e.Logs(1, 10)
	e.Sync()
	slow.leave()
	if err := slow.end(t); !errs.Is(err, errs.Canceled) {
		t.Errorf("slow session ended with %v", err)
	}
	<-flooding
}

func TestExecRefusesLargeInputMessages(t *testing.T) {
	_, n, e := attached(t, nil)
	s := run(t, n, openOf(e.ID))
	stream, _ := e.OpenExec()
	opened(t, stream, s)
	s.in <- &execpb.Input{Kind: &execpb.Input_Stdin{Stdin: make([]byte, window.MaxBlock)}, Offset: 7}
	if in, err := stream.Recv(); len(in.GetStdin()) != window.MaxBlock || in.GetOffset() != 7 {
		t.Errorf("instance got %d bytes at %d, %v", len(in.GetStdin()), in.GetOffset(), err)
	}
	s.in <- &execpb.Input{Kind: &execpb.Input_Stdin{Stdin: make([]byte, window.MaxBlock+1)}}
	if err := s.end(t); !errs.Is(err, errs.Invalid) {
		t.Errorf("session ended with %v", err)
	}
}
